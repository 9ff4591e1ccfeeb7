import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { Command } from '../widgets/command.tsx';
import { ManualLink } from '../widgets/manual-link.tsx';
import { Panel } from '../widgets/panel.tsx';

/** Separate from the failovers, because a standby or a whole site can discard commits too. */
export function Discarded({ status }: { status: ClusterStatus }): VNode | null {
  const entries = status.members
    .flatMap(({ name, discarded = [] }) =>
      discarded.flatMap(({ id, at, text }) => (text ? { key: `${name} ${id}`, at, ...text } : [])),
    )
    .sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
  if (entries.length === 0) return null;
  const guide = (
    <ManualLink page="docs/recovery/discarded-commits.md">How to copy the rows back</ManualLink>
  );
  return (
    <Panel title="Discarded commits" width="full" aside={guide}>
      <ol class="entries discarded">
        {entries.map(({ key, title, tables, detail, command }) => (
          <li key={key}>
            <p class="bad">{title}</p>
            {tables.map((table) => (
              <p key={table}>{table}</p>
            ))}
            <p>{detail}</p>
            {command !== null && <Command text={command} />}
          </li>
        ))}
      </ol>
    </Panel>
  );
}
