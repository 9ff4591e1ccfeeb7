import type { VNode } from 'preact';
import type { ClusterStatus, MemberStatus, SlotStatus } from '../../protocol/cluster-status.ts';
import { bytes, count, UNKNOWN } from '../model/format.ts';
import { Bar } from '../widgets/indicators.tsx';
import { Panel } from '../widgets/panel.tsx';

/** A full bar is at least one WAL segment, so that a few bytes look small. */
const SMALLEST_SCALE = 16 * 1024 * 1024;

/** The slots of a server retain the same WAL files, so the largest one counts. */
function retained({ server }: MemberStatus): number | null {
  const sizes = (server?.slots ?? []).flatMap(({ retainedBytes }) => retainedBytes ?? []);
  return sizes.length === 0 ? null : Math.max(...sizes);
}

function Slot({ name, type, active, lost, retainedBytes }: SlotStatus): VNode {
  return (
    <li class={lost ? 'spread note bad' : 'spread note'}>
      <span>
        {name} · {type}, {active ? 'active' : 'inactive'}
      </span>
      {lost ? 'WAL lost' : bytes(retainedBytes)}
    </li>
  );
}

function MemberSlots({ member, scale }: { member: MemberStatus; scale: number }): VNode {
  const slots = member.server?.slots;
  if (!slots?.length)
    return (
      <p class="spread">
        <strong>{member.name}</strong>
        <span class="note">{slots ? 'no slots' : UNKNOWN}</span>
      </p>
    );
  const lost = slots.filter((slot) => slot.lost).length;
  const held = retained(member);
  return (
    <details>
      <summary>
        <span class="amount">{bytes(held)}</span>
        <strong>{member.name}</strong>
        <span class={lost > 0 ? 'note bad' : 'note'}>
          {count(slots.length, 'slot')}
          {lost > 0 && `, ${lost} lost`}
          {member.stale !== null && ', stale'}
        </span>
        <Bar share={(held ?? 0) / scale} />
      </summary>
      <ul aria-label={`Slots on ${member.name}`}>
        {slots.map((slot) => (
          <Slot key={slot.name} {...slot} />
        ))}
      </ul>
    </details>
  );
}

export function Slots({ status: { members } }: { status: ClusterStatus }): VNode {
  const scale = Math.max(SMALLEST_SCALE, ...members.map((member) => retained(member) ?? 0));
  return (
    <Panel title="WAL held by slots" width="narrow" aside="On each member">
      <div class="slots scrolling">
        {members.map((member) => (
          <MemberSlots key={member.name} member={member} scale={scale} />
        ))}
      </div>
    </Panel>
  );
}
