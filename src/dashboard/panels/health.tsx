import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, clockTime } from '../model/format.ts';
import { areChecksRunning, currentHealth, knownSoFar, verdictOf } from '../model/verdict.ts';
import { Icon } from '../widgets/icon.tsx';
import { Badge } from '../widgets/indicators.tsx';

function freshness(status: ClusterStatus, live: boolean): string {
  const { health, source, collectedAt } = status;
  if (!live) return `Last status from ${source} at ${clockTime(collectedAt)}`;
  if (!health?.checkedAt) return `${source} has not run the checks yet`;
  if (areChecksRunning(status)) return knownSoFar(status);
  return currentHealth(status)
    ? `Checked by ${source} at ${clockTime(health.checkedAt)}`
    : `${source} last ran the checks ${ago(health.checkedAt, collectedAt)}`;
}

export function Health({ status, live }: { status: ClusterStatus; live: boolean }): VNode {
  const { tone, text } = verdictOf(status, live);
  const { summary, verdict, findings = [] } = (live ? currentHealth(status) : null) ?? {};
  const isListed = findings.some(({ problem }) => problem === verdict?.headline);
  const survives = summary?.survivesMachineLoss ?? null;
  return (
    <section class="health" aria-label="Health">
      <div class={`verdict ${tone}`}>
        <Icon name={tone} />
        <div>
          <div class="row" role="status" aria-label="Cluster state">
            <h2>{text}</h2>
            {status.paused && <Badge tone="warning" text="Paused" />}
          </div>
          {verdict && (
            <p>
              <span class={isListed ? 'headline listed' : 'headline'}>{verdict.headline} </span>
              {verdict.commits}
            </p>
          )}
        </div>
        <p class={verdict ? 'note neutral freshness' : 'note neutral'}>{freshness(status, live)}</p>
      </div>
      <dl>
        <dt class="note row">
          Survives the loss of a machine?
          {survives !== null && (
            <Badge tone={survives ? 'info' : 'warning'} text={survives ? 'Yes' : 'No'} />
          )}
        </dt>
        <dd>{summary?.resilience ?? 'Unknown'}</dd>
      </dl>
      <dl>
        <dt class="note row">What could a restore bring back?</dt>
        <dd>{summary?.restore ?? 'Unknown'}</dd>
      </dl>
    </section>
  );
}
