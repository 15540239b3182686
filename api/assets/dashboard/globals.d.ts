interface Window {
  /** https://github.com/leeoniya/uPlot */
  uPlot: new (
    options: object,
    data: unknown,
    target: HTMLElement,
  ) => {
    setData(data: unknown): void;
    setSize(size: { width: number; height: number }): void;
    destroy(): void;
  };
}
