import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { bytes, clockTime, seconds } from '../model/format.ts';
import { type LagMeasure, type LagSample, lagSeries } from '../model/lag-history.ts';
import { coloursByName } from '../model/palette.ts';
import { Swatch } from '../widgets/indicators.tsx';
import { Panel } from '../widgets/panel.tsx';
import { Plot, type PlotUnit } from '../widgets/plot.tsx';

const colourOf = coloursByName();

const doublings = (first: number, length: number): number[] =>
  Array.from({ length }, (_, power) => first * 2 ** power);

const UNITS: Readonly<Record<LagMeasure, PlotUnit>> = {
  lagBytes: { format: bytes, smallestTop: 4096, steps: doublings(1024, 36) },
  lagSeconds: {
    format: seconds,
    smallestTop: 0.02,
    steps: [
      0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 60, 120, 300, 600, 1200,
    ].concat(
      [1, 2, 4, 8].map((hours) => hours * 3600),
      doublings(86_400, 12),
    ),
  },
};

export function Lag({
  status,
  history,
}: {
  status: ClusterStatus;
  history: readonly LagSample[];
}): VNode {
  const [pointed, setPointed] = useState<number | null>(null);
  const shown = history.at(pointed ?? -1);
  const plotted = status.members
    .map(({ name }) => ({ name, colour: colourOf(name) }))
    .filter(({ name }) => history.some(({ standbys }) => standbys.has(name)));
  const plot = (title: string, measure: LagMeasure): VNode => (
    <Plot
      title={title}
      unit={UNITS[measure]}
      times={history.map(({ at }) => at)}
      lines={plotted.map(({ name, colour }) => ({
        colour,
        values: lagSeries(history, name, measure),
      }))}
      onPoint={setPointed}
    />
  );
  return (
    <Panel title="Replication lag" width="wide" aside={shown && `Values at ${clockTime(shown.at)}`}>
      {plotted.length === 0 ? (
        <p class="empty">No standby reports its lag.</p>
      ) : (
        <div class="plots">
          {plot('WAL not yet replayed', 'lagBytes')}
          {plot('Replay delay', 'lagSeconds')}
        </div>
      )}
      <ul class="legend">
        {plotted.map(({ name, colour }) => {
          const lag = shown?.standbys.get(name);
          return (
            <li key={name}>
              <Swatch colour={colour} />
              <strong>{name}</strong>{' '}
              <span class="note">
                {lag ? `${bytes(lag.lagBytes)} · ${seconds(lag.lagSeconds)}` : 'no value'}
              </span>
            </li>
          );
        })}
      </ul>
    </Panel>
  );
}
