/** State that React and the custom elements both render. It is up to date while it has its one subscriber. */
export interface Store<S> {
  /** A new object after each change. */
  readonly state: S;
  readonly subscribe: (changed: () => void) => () => void;
}
