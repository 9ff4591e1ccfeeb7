import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import { clockTime } from '../model/format.ts';

export interface PlotUnit {
  readonly format: (value: number | null) => string;
  /** The axis reaches at least this high, so that noise looks small. */
  readonly smallestTop: number;
  /** Allowed distances between ticks. */
  readonly steps: number[];
}

interface Props {
  readonly title: string;
  readonly unit: PlotUnit;
  readonly times: number[];
  readonly lines: readonly { readonly colour: string; readonly values: (number | null)[] }[];
  /** Receives the index of the sample under the pointer. */
  readonly onPoint: (index: number | null) => void;
}

const HEIGHT = 170;
const SHORTEST_SPAN_MS = 60_000;

function options(element: HTMLElement, { unit, lines, onPoint }: Props): uPlot.Options {
  const { fontFamily } = getComputedStyle(element);
  const axis: uPlot.Axis = {
    font: `11px ${fontFamily}`,
    stroke: () => getComputedStyle(element).color,
    grid: { stroke: '#8090a028', width: 1 },
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times[times.length - 1] ?? 0;
          return [Math.min(times[0] ?? 0, last - SHORTEST_SPAN_MS), last];
        },
      },
      y: { range: (_plot, _min, max) => [0, Math.max(max * 1.1, unit.smallestTop)] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 80,
        grid: { show: false },
        values: (_plot, ticks) => ticks.map(clockTime),
      },
      {
        ...axis,
        size: 54,
        space: 24,
        incrs: unit.steps,
        values: (_plot, ticks) => ticks.map(unit.format),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour }) => ({
        stroke: colour,
        fill: `${colour}14`,
        width: 1.5,
        points: { show: false },
      })),
    ],
  };
}

/** A time series chart that fills the width of its container. */
export function Plot(props: Props): VNode {
  const { title, times, lines } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const data: uPlot.AlignedData = [times, ...lines.map(({ values }) => values)];
  useEffect(() => {
    const element = container.current;
    if (element === null) return undefined;
    const created = new uPlot(options(element, props), data, element);
    plot.current = created;
    const observer = new ResizeObserver(() =>
      created.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [lines.map(({ colour }) => colour).join()]);
  // After every render, which also picks up a change of theme.
  useEffect(() => plot.current?.setData(data));
  return (
    <figure>
      <figcaption class="note">{title}</figcaption>
      <div class="plot" ref={container} role="img" aria-label={`${title} over time`} />
    </figure>
  );
}
