import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, dateTime, label } from '../model/format.ts';
import { Badge } from '../widgets/indicators.tsx';
import { Panel } from '../widgets/panel.tsx';

const MOST_SHOWN = 50;

export function Decisions({ status: { members, collectedAt } }: { status: ClusterStatus }): VNode {
  const [chosen, setChosen] = useState('');
  const only = members.find(({ name }) => name === chosen);
  const decisions = (only ? [only] : members)
    .flatMap(({ name, decisions }) =>
      decisions.map((decision, index) => ({ ...decision, name, key: `${name}/${index}` })),
    )
    .sort((a, b) => Date.parse(b.at ?? collectedAt) - Date.parse(a.at ?? collectedAt))
    .slice(0, MOST_SHOWN);
  const filter = (
    <select
      aria-label="Decisions of"
      value={only?.name ?? ''}
      onChange={(event) => setChosen(event.currentTarget.value)}
    >
      <option value="">All members</option>
      {members.map(({ name }) => (
        <option key={name} value={name}>
          {name}
        </option>
      ))}
    </select>
  );
  return (
    <Panel title="Recent decisions" width="narrow" aside={filter}>
      {decisions.length === 0 ? (
        <p class="empty">No decisions are reported.</p>
      ) : (
        <ol class="entries scrolling">
          {decisions.map(({ key, name, at, rule, why, level }) => (
            <li key={key}>
              <p class="spread">
                <span class="row">
                  <strong>{name}</strong>
                  <code class="note">{rule}</code>
                  {level !== 'info' && (
                    <Badge tone={level === 'error' ? 'bad' : 'warning'} text={label(level)} />
                  )}
                </span>
                <span class="note" title={dateTime(at)}>
                  {ago(at, collectedAt)}
                </span>
              </p>
              <p class="note">{why}</p>
            </li>
          ))}
        </ol>
      )}
    </Panel>
  );
}
