/** The writes of a takeover: votes, and what it adds to the transaction that acquires the leader key (rule S13). */

import type { Takeover } from '../core/model/takeover.ts';
import type { Calls } from './calls.ts';
import { memberKey } from './codec/keys.ts';
import { encodeTakeover, encodeVote, takeoverKey, voteKey } from './codec/takeover-keys.ts';
import type { Compare, Operation } from './keyvalue.ts';
import { grantLease } from './leases.ts';
import type { NewVote } from './store.ts';

/** More than a jumbo frame. */
const LARGE_REQUEST_BYTES = 10_000;

export interface Terms {
  readonly compare: readonly Compare[];
  readonly effects: readonly Operation[];
}

export async function writeVote(
  calls: Calls,
  vote: NewVote,
  modRevision: number | null,
): Promise<number | null> {
  const key = voteKey(calls.keys, vote.name);
  const answer = await calls.transact(
    modRevision === null ? [] : [{ key, modRevision }],
    [{ put: key, value: encodeVote(vote), leaseId: vote.leaseId }],
    [],
    calls.budget(),
  );
  return answer.succeeded ? answer.revision : null;
}

export async function deleteVote(calls: Calls, name: string): Promise<void> {
  await calls.transact([], [{ delete: voteKey(calls.keys, name) }], [], calls.budget());
}

export async function deleteTakeover(
  calls: Calls,
  timeline: number,
  modRevision: number,
): Promise<void> {
  const key = takeoverKey(calls.keys, timeline);
  await calls.transact([{ key, modRevision }], [{ delete: key }], [], calls.budget());
}

/** A transaction that may write goes through Raft as a whole, even if its comparison fails. */
export async function sendLargeRequest(calls: Calls, timeoutMs: number): Promise<void> {
  const key = voteKey(calls.keys, '');
  const never = { key, value: ' '.repeat(LARGE_REQUEST_BYTES) };
  await calls.transact([never], [{ delete: key }], [], calls.budget(timeoutMs));
}

export async function takeoverTerms(
  calls: Calls,
  winner: string,
  timeline: number,
  { from, leaderRevision, configRevision, votes, recordMs }: Takeover,
): Promise<Terms> {
  const { keys } = calls;
  // etcd expires the record, so the budget needs no common clock.
  const { leaseId } = await grantLease(calls, Math.ceil(recordMs / 1000));
  return {
    compare: [
      { key: keys.leader, modRevision: leaderRevision },
      { key: keys.config, modRevision: configRevision },
      ...votes.map(({ name, modRevision }) => ({ key: voteKey(keys, name), modRevision })),
    ],
    effects: [
      { put: takeoverKey(keys, timeline), value: encodeTakeover(from, winner, recordMs), leaseId },
      ...votes.map(({ name }) => ({ delete: voteKey(keys, name) })),
      // As if its lease had expired: no member waits for it, and a live daemon registers again.
      { delete: memberKey(keys, from) },
      // The leader key keeps its create_revision, so a request to the old leader would look new.
      { delete: keys.failover },
    ],
  };
}
