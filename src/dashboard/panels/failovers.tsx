import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';
import { ago, count, dateTime, duration, label, UNKNOWN } from '../model/format.ts';
import { adviceOn, lossOf } from '../model/loss.ts';
import { seriesColour } from '../model/palette.ts';
import { recentChanges } from '../model/verdict.ts';
import { Swatch } from '../widgets/indicators.tsx';
import { ManualLink } from '../widgets/manual-link.tsx';
import { Panel } from '../widgets/panel.tsx';

const SHOWN_AT_FIRST = 3;
/** The end of the old primary, the election and the promotion. */
const ALL_PHASES = 3;
const TICKS = [0, 0.25, 0.5, 0.75, 1];

const LOSS_TONES = { none: 'neutral', unknown: 'warning', commits: 'bad' } as const;

function Loss(record: FailoverRecord): VNode {
  const { state, text } = lossOf(record);
  return (
    <span class={`note ${LOSS_TONES[state]}`} data-loss={state}>
      {text}
    </span>
  );
}

function sumOf(phases: FailoverRecord['phases']): number {
  return phases.reduce((sum, { ms }) => sum + ms, 0);
}

function Title({ kind, from, to }: FailoverRecord): VNode {
  return (
    <strong>
      {kind === 'unknown' ? 'Promotion' : label(kind)} from <bdi>{from ?? UNKNOWN}</bdi> to{' '}
      <bdi>{to ?? UNKNOWN}</bdi>
    </strong>
  );
}

export function LastFailover({ status }: { status: ClusterStatus }): VNode | null {
  const records = recentChanges(status);
  if (records.length === 0) return null;
  return (
    <section class="recent entries" aria-label="Last failover">
      {records.map((record) => (
        <div key={record.timeline}>
          <p class="spread">
            <a href="#history">
              <Title {...record} />
            </a>
            <span class="note" title={dateTime(record.at)}>
              {ago(record.at, status.collectedAt)}
            </span>
          </p>
          <p class="note">
            {record.phases.length >= ALL_PHASES && `Took ${duration(sumOf(record.phases))} · `}
            Cause: {record.cause ?? UNKNOWN}
          </p>
          <p class="note">
            <Loss {...record} /> {adviceOn(record, status)}{' '}
            {record.kind !== 'switchover' && (
              <ManualLink page="docs/incidents/failover-happened.md">Open the runbook</ManualLink>
            )}
          </p>
        </div>
      ))}
    </section>
  );
}

interface PhasesProps {
  readonly phases: FailoverRecord['phases'];
  readonly colourOf: (phase: string) => string;
}

function Phases({ phases, colourOf }: PhasesProps): VNode {
  if (phases.length === 0) return <p class="note">The phases were not measured.</p>;
  const total = sumOf(phases);
  return (
    <>
      <div class="phases" aria-hidden="true">
        {phases.map(({ name, ms }) => (
          <div
            key={name}
            title={label(name)}
            style={{ flexGrow: ms, background: colourOf(name) }}
          />
        ))}
      </div>
      <div class="axis note" role="img" aria-label={`${duration(total)} measured`}>
        {TICKS.map((share) => (
          <span key={share}>{duration(total * share)}</span>
        ))}
      </div>
      <ol class="legend">
        {phases.map(({ name, ms }) => (
          <li key={name}>
            <Swatch colour={colourOf(name)} />
            {label(name)} <span class="note">{duration(ms)}</span>
          </li>
        ))}
      </ol>
      {phases.length < ALL_PHASES && (
        <p class="note">The start was not observed, so the whole duration is unknown.</p>
      )}
    </>
  );
}

export function Failovers({ status: { failovers, totals } }: { status: ClusterStatus }): VNode {
  const [all, setAll] = useState(false);
  const phaseNames = [
    ...new Set(failovers.flatMap(({ phases }) => phases.map(({ name }) => name))),
  ];
  const colourOf = (phase: string): string => seriesColour(phaseNames.indexOf(phase));
  return (
    <Panel
      title="Failover history"
      id="history"
      width="wide"
      aside={`${count(totals.failovers, 'failover')}, ${count(totals.switchovers, 'switchover')}`}
    >
      {failovers.length === 0 && <p class="empty">No failover or switchover is recorded.</p>}
      <ol class="failovers">
        {(all ? failovers : failovers.slice(0, SHOWN_AT_FIRST)).map((record) => (
          <li key={record.timeline}>
            <p class="spread">
              <Title {...record} />
              <span class="note">
                {dateTime(record.at)} · timeline {record.timeline}
              </span>
            </p>
            <p class="spread note">
              <span>Cause: {record.cause ?? UNKNOWN}</span>
              <Loss {...record} />
            </p>
            <Phases phases={record.phases} colourOf={colourOf} />
          </li>
        ))}
      </ol>
      {failovers.length > SHOWN_AT_FIRST && (
        <button type="button" onClick={() => setAll(!all)}>
          {all ? 'Show fewer' : `Show all ${failovers.length}`}
        </button>
      )}
    </Panel>
  );
}
