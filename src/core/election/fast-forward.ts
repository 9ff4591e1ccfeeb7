/**
 * Fast-forward: before it takes the leader key, a candidate streams the WAL that it lacks from a standby that is ahead.
 * A standby of a standby confirms nothing to the old primary, and the ordinary rules then judge the candidate by its
 * new LSN, so a failed attempt costs only time.
 */

import { formatLsn } from '../model/lsn.ts';
import type { Memory } from '../model/memory.ts';
import type { ClusterView, Decision, Observation, Upstream } from '../model/model.ts';
import { isPeer } from '../model/release.ts';
import type { RuleId } from '../model/rules.ts';
import { walPosition } from '../model/wal-position.ts';
import { decision, memberNamed, type Situation } from '../situation.ts';

/** PostgreSQL has no event for WAL that arrives. */
const POLL_MS = 20;
/** An attempt that neither receives nor replays WAL for this long has failed. */
const STALL_MS = 3000;
/** Between two attempts, the election may go on without the missing WAL. */
const RETRY_MS = 3000;

export interface WalSource {
  readonly upstream: Upstream;
  readonly lsn: number;
  /** The source may still get WAL from the old primary, so its LSN may never stop moving. */
  readonly receiving: boolean;
}

/** Other members neither fetch WAL nor serve as a source: Patroni's timeline numbers do not identify a history. */
export function supportsFastForward(name: string, cluster: ClusterView): boolean {
  return isPeer(memberNamed(cluster, name));
}

/** Null: the last attempt has ended, and the next one is not due yet. */
export function fastForward(
  situation: Situation,
  rule: RuleId,
  source: WalSource,
): Decision | null {
  const { observation, sql } = situation;
  const { fastForward: last } = observation.memory;
  const lsn = (sql && walPosition(sql)) ?? 0;
  const ended = last?.endedAt;
  if (ended !== undefined && observation.now - ended < RETRY_MS) return null;
  const running = ended === undefined ? last : undefined;
  const targetLsn = running && source.receiving ? running.targetLsn : source.lsn;
  if (lsn >= targetLsn || (running && idleMs(observation, running.startedAt) >= STALL_MS))
    return null;
  const { upstream: from } = source;
  return decision(
    observation,
    rule,
    `streaming ${targetLsn - lsn} bytes of missing WAL from ${from.name}, up to ${formatLsn(targetLsn)}, before taking the leader key`,
    [{ do: 'fastForward', from, targetLsn }],
    POLL_MS,
  );
}

/** A walreceiver starts only after the local WAL has been replayed, so replay counts as progress. */
function idleMs({ memory: { replay, received }, now }: Observation, startedAt: number): number {
  return now - Math.max(startedAt, replay?.movedAt ?? 0, received?.at ?? 0);
}

/** For the reason of a candidate that waits after an attempt has failed; empty: none has. */
export function failedFastForward({ observation, sql }: Situation): string {
  const { fastForward: last } = observation.memory;
  if (last === undefined || ((sql && walPosition(sql)) ?? 0) >= last.targetLsn) return '';
  return `; no WAL arrived from ${last.from} (see the walreceiver's error in the PostgreSQL log)`;
}

export function rememberFastForward(memory: Memory, { steps }: Decision, now: number): Memory {
  const { fastForward: last } = memory;
  const step = steps.find((one) => one.do === 'fastForward');
  const running = last?.endedAt === undefined ? last : undefined;
  if (step === undefined)
    return running ? { ...memory, fastForward: { ...running, endedAt: now } } : memory;
  const { from, targetLsn } = step;
  const startedAt = running?.startedAt ?? now;
  return { ...memory, fastForward: { from: from.name, targetLsn, startedAt } };
}
