import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { TrackedFinding } from '../../protocol/health.ts';
import { ago, dateTime, label } from '../model/format.ts';
import type { Tone } from '../model/members.ts';
import { areChecksRunning, isRaised } from '../model/verdict.ts';
import { Command } from '../widgets/command.tsx';
import { Icon } from '../widgets/icon.tsx';
import { ManualLink } from '../widgets/manual-link.tsx';

const TONES = {
  error: 'bad',
  warning: 'warning',
  maintenance: 'info',
  silenced: 'neutral',
} as const satisfies Record<string, Tone>;

function stateOf({ silenced, maintenance, severity }: TrackedFinding): keyof typeof TONES {
  if (silenced !== undefined) return 'silenced';
  return maintenance === undefined ? severity : 'maintenance';
}

function Finding({ finding, now }: { finding: TrackedFinding; now: string }): VNode {
  const { id, member, problem, impact, remedy, since, silenced, maintenance } = finding;
  const state = stateOf(finding);
  const excuse = silenced ? `Until ${dateTime(silenced.until)}: ${silenced.reason}` : maintenance;
  return (
    <details class={TONES[state]} data-finding={id} data-member={member} data-state={state}>
      <summary>
        <Icon name={TONES[state]} />
        <span class="finding-text">
          <span class="problem">{problem}</span>
          <span class="note">
            <strong>{label(state)}</strong> ·{' '}
            {member !== null && (
              <>
                <bdi>{member}</bdi> ·{' '}
              </>
            )}
            <time dateTime={since}>began {ago(since, now)}</time>
          </span>
          {excuse && <span class="note">{excuse}</span>}
        </span>
        <span class="disclosure">
          <span>Remedy</span>
        </span>
      </summary>
      <div class="remedy">
        <p>{impact}</p>
        <ul>
          {remedy.map(({ text, command }, index) => (
            <li key={index}>
              {text}
              {command !== null && <Command key={command} text={command} />}
            </li>
          ))}
        </ul>
        {finding.runbook && (
          <p>
            <ManualLink page={finding.runbook}>Open the runbook</ManualLink>
          </p>
        )}
        <p class="note">
          <code>{id}</code> since {dateTime(since)}
        </p>
      </div>
    </details>
  );
}

function Notes({
  title,
  lines,
  open,
}: {
  title: string;
  lines: readonly string[];
  open: boolean;
}): VNode | null {
  if (lines.length === 0) return null;
  return (
    <details class="notes" aria-label={title} open={open}>
      <summary>
        <span class="finding-text note">
          {title} ({lines.length})
        </span>
        <span class="disclosure" />
      </summary>
      <ul>
        {[...new Set(lines)].map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </details>
  );
}

export function Findings({ status }: { status: ClusterStatus }): VNode | null {
  const { health, problems, procedure, collectedAt } = status;
  const { findings = [], unchecked = [], maintenance = [] } = health ?? {};
  if ([findings, unchecked, maintenance, problems].every(({ length }) => length === 0)) return null;
  const sorted = findings.toSorted((a, b) => Number(isRaised(b)) - Number(isRaised(a)));
  const omissions = unchecked.map(
    ({ member, checks, reason }) =>
      `${checks.join(', ')}${member === null ? '' : ` on ${member}`}: ${reason}`,
  );
  const unexplained = findings.length === 0 && maintenance.length === 0;
  return (
    <section class="findings full" aria-label="Findings">
      {sorted.map((finding) => (
        <Finding
          key={JSON.stringify([finding.id, finding.member, finding.subject])}
          finding={finding}
          now={collectedAt}
        />
      ))}
      <Notes title="Planned maintenance" lines={maintenance} open={procedure === undefined} />
      <Notes title="Observed right now" lines={problems} open={unexplained} />
      <Notes
        title="Not checked"
        lines={omissions}
        open={health?.level === 'unknown' && !areChecksRunning(status)}
      />
    </section>
  );
}
