// The parts of uPlot that the dashboard uses: https://github.com/leeoniya/uPlot

interface Plot {
  cursor: { idx?: number | null };
  data: (number | null)[][];
  setData(data: unknown): void;
  setSize(size: { width: number; height: number }): void;
  redraw(): void;
  destroy(): void;
}

interface Window {
  uPlot: new (options: object, data: unknown, target: HTMLElement) => Plot;
}
