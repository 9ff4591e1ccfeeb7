/**
 * A walsender whose connection is half open holds its member's replication slot until
 * wal_sender_timeout, and the member cannot reconnect. The primary or cascading source terminates it.
 */

import type { Memory, SenderActivity } from '../model/memory.ts';
import type { Decision, Member, PostgresFacts, SqlFacts, WalSenderFacts } from '../model/model.ts';
import { nameKey, slotName } from '../model/names.ts';
import type { RuleId } from '../model/rules.ts';
import type { Situation } from '../situation.ts';

const SILENT_MS = 5000;
/** With nothing to confirm, a standby replies only every wal_receiver_status_interval (10 s). */
const IDLE_SILENT_MS = 15_000;
const WATCH_MS = 1000;
/** Decisions that leave a running server as it is. */
const ROUTINE: readonly RuleId[] = [
  'lead.steady',
  'lead.door',
  'follow.steady',
  'follow.not-streaming',
  'follow.replaying',
  'follow.disk-full',
  'paused.keep',
  'paused.follow',
];

export function rememberSenders(
  before: Memory['senders'] = {},
  now: number,
  { sql }: PostgresFacts,
): NonNullable<Memory['senders']> {
  if (!sql.known) return before;
  const senders: Record<number, SenderActivity> = {};
  for (const sender of sql.value.walSenders) {
    const { pid, startedAt, flushLsn, repliedAt } = sender;
    const mark = `${startedAt} ${flushLsn} ${repliedAt} ${isBehind(sender, sql.value)}`;
    const last = before[pid];
    const since = last?.mark === mark ? last.since : now;
    senders[pid] = { mark, since, silentMs: now - since };
  }
  return senders;
}

/** Added to a routine decision, whose own steps must not wait for a walsender that is slow to exit. */
export function withAbandonedSenders(decided: Decision, situation: Situation): Decision {
  const { observation, cluster, sql } = situation;
  if (sql === null || !ROUTINE.includes(decided.rule)) return decided;
  const suspects = cluster.members
    .filter((member) => member.name !== observation.name && isDisconnected(member))
    .flatMap(({ name }) =>
      sql.walSenders.filter((sender) => serves(sender, name)).map((sender) => ({ name, sender })),
    );
  if (suspects.length === 0) return decided;
  const wakeInMs = Math.min(decided.wakeInMs, WATCH_MS);
  for (const { name, sender } of suspects) {
    const { pid, startedAt } = sender;
    const silentMs = observation.memory.senders?.[pid]?.silentMs ?? 0;
    if (silentMs < (isBehind(sender, sql) ? SILENT_MS : IDLE_SILENT_MS)) continue;
    return {
      rule: 'replication.end-sender',
      why: `terminating the walsender of ${name} (process ${pid}) so that it can reconnect: no reply for ${Math.round(silentMs / 1000)} s, and ${name} reports that it is not streaming`,
      steps: [...decided.steps, { do: 'endSender', pid, startedAt }],
      wakeInMs,
    };
  }
  return { ...decided, wakeInMs };
}

function isBehind({ flushLsn }: WalSenderFacts, sql: SqlFacts): boolean {
  return (flushLsn ?? 0) < (sql.currentLsn ?? sql.receiveLsn ?? sql.replayLsn ?? 0);
}

/** A member key without a position means that its PostgreSQL did not answer: unknown (rule S4). */
function isDisconnected({ state, role, position, replicationState }: Member): boolean {
  if (['stopped', 'crashed', 'start failed'].includes(state)) return true;
  const answers = state === 'running' && role === 'replica' && position !== null;
  return answers && replicationState !== 'streaming';
}

function serves(sender: WalSenderFacts, member: string): boolean {
  // At the end of a timeline the walsender releases the slot and waits for the standby, which may still be replaying.
  if (sender.state === 'startup') return false;
  if (nameKey(sender.applicationName) !== nameKey(member)) return false;
  return sender.slotName === null ? sender.flushLsn !== null : sender.slotName === slotName(member);
}
