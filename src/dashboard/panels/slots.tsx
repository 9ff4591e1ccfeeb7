import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { bytes, count } from '../model/format.ts';
import { Bar } from '../widgets/indicators.tsx';
import { Panel } from '../widgets/panel.tsx';

/** A full bar is at least one WAL segment, so that a few bytes look small. */
const SMALLEST_SCALE = 16 * 1024 * 1024;

export function Slots({ status: { members } }: { status: ClusterStatus }): VNode {
  const slots = members
    .flatMap(({ name, server }) => (server?.slots ?? []).map((slot) => ({ ...slot, member: name })))
    .sort(
      (a, b) => Number(b.lost) - Number(a.lost) || (b.retainedBytes ?? 0) - (a.retainedBytes ?? 0),
    );
  const unknown = members.filter(({ server }) => !server?.slots).map(({ name }) => name);
  const scale = Math.max(SMALLEST_SCALE, ...slots.map(({ retainedBytes }) => retainedBytes ?? 0));
  return (
    <Panel
      title="WAL held by slots"
      width="narrow"
      aside={`${count(slots.length, 'slot')}, largest first`}
    >
      {slots.length === 0 ? (
        <p class="empty">No replication slots are reported.</p>
      ) : (
        <ul class="slots scrolling">
          {slots.map(({ member, name, type, active, lost, retainedBytes }) => (
            <li key={`${member}/${name}`}>
              <p class="spread">
                <span>
                  {name}{' '}
                  <span class="note">
                    on <bdi>{member}</bdi> · {type}, {active ? 'active' : 'inactive'}
                  </span>
                </span>
                {lost ? <strong class="note bad">WAL lost</strong> : bytes(retainedBytes)}
              </p>
              <Bar share={(retainedBytes ?? 0) / scale} tone={active ? 'info' : 'neutral'} />
            </li>
          ))}
        </ul>
      )}
      {unknown.length > 0 && <p class="note warning">Unknown on {unknown.join(', ')}</p>}
    </Panel>
  );
}
