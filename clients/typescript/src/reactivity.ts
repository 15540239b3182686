// Makes objects work behind a proxy, such as Vue's `ref` and `reactive`. Private fields cannot be read through a proxy, and
// the proxy does not see changes that are made to the object itself.

/** The flags by which Vue marks a read-only proxy and what it wraps. */
interface View {
  __v_isReadonly?: boolean;
  __v_raw?: View;
}

/**
 * Defines a read-only property on `target` for each field of `read()`. Calls `onProxy` when one is first read through a
 * proxy. Returns a function to call after each change: it reports the changed properties to that proxy.
 */
export function publish(target: object, read: () => object, onProxy?: () => void): () => void {
  const values = read as () => Record<string, unknown>;
  let proxy: View | undefined;
  let reported = values();
  for (const key of Object.keys(reported)) {
    Object.defineProperty(target, key, {
      enumerable: true,
      configurable: true,
      get(this: View) {
        const view = proxy ?? writable(this);
        if (!proxy && view !== target) {
          proxy = view;
          reported = values();
          onProxy?.();
        }
        return values()[key];
      },
      set: () => {},
    });
  }
  return () => {
    if (!proxy) return;
    const before = reported;
    reported = values();
    for (const key of Object.keys(reported)) {
      // The setter ignores the value. It only has to differ from the current one for the proxy to see a change.
      if (reported[key] !== before[key]) Reflect.set(proxy, key, {});
    }
  };
}

function writable(view: View): View {
  return view.__v_isReadonly && view.__v_raw ? writable(view.__v_raw) : view;
}

/**
 * Binds methods to `target`, so that they can be called through a proxy. If `dependency` is given, each call reads that
 * property through the proxy, which then repeats the call when the property changes.
 */
export function bind<T extends object>(target: T, methods: (keyof T)[], dependency?: string): void {
  for (const name of methods) {
    const method = target[name] as (...args: unknown[]) => unknown;
    Object.defineProperty(target, name, {
      configurable: true,
      writable: true,
      value(this: object | undefined, ...args: unknown[]) {
        if (dependency) Reflect.get(this ?? target, dependency);
        return method.apply(target, args);
      },
    });
  }
}
