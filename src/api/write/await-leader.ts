/**
 * Waits for the new leader (C-3.7, step 9), woken by changes in etcd and on this member. The response adds the duration
 * of the write outage to Patroni's text.
 */

import { unfinished } from '../../core/model/member-state.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { takesWrites } from '../../core/operations/switchover-result.ts';
import { memberNamed } from '../../core/situation.ts';
import { slotsLackedBy, slotsOfPrimary } from '../../core/slots/lost-slots.ts';
import type { ActionResult } from '../../protocol/actions.ts';
import type { Snapshot } from '../../status/status.ts';
import { type Operator, type Reply, reply, withReason } from '../operator.ts';
import { replyAsResult } from './results.ts';

export type Action = 'switchover' | 'failover';

export interface Awaited {
  readonly action: Action;
  readonly candidate: string | null;
  /** The leader at the time of the request, or null. */
  readonly from: string | null;
}

/** Patroni asks 2 * max(10, loop_wait) times, a second apart. */
const LEAST_ROUNDS = 10;

/** Succeeds only when the new leader accepts writes, because a member that holds the key may still fail to promote. */
export async function awaitLeader(operator: Operator, awaited: Awaited): Promise<Reply> {
  const { action, from, candidate } = awaited;
  const move = `${action}${from === null ? '' : ` from ${from}`} to ${candidate ?? 'the best candidate'}`;
  const report = operator.actions.begin('leader', `The ${move} is in progress.`);
  const [result, answer] = await untilEnded(operator, awaited);
  report(replyAsResult(result, answer));
  return answer;
}

async function untilEnded(
  operator: Operator,
  awaited: Awaited,
): Promise<readonly [ActionResult['result'], Reply]> {
  const { clock, store } = operator;
  const patienceMs = 2 * Math.max(LEAST_ROUNDS * 1000, operator.snapshot().settings.loopWaitMs);
  let deadline = clock.now() + patienceMs;
  const outage = new Outage(awaited.from, clock.now());
  const advance = new Advance(awaited.from);
  const changes = new Changes(operator);
  try {
    let last: ClusterView | null = null;
    for (;;) {
      changes.reset();
      const view = await store.read().catch(() => null);
      if (view !== null) {
        last = view;
        const snapshot = operator.snapshot();
        outage.see(view, snapshot, clock.now());
        if (advance.see(view, snapshot)) deadline = clock.now() + patienceMs;
        const { leader, failover } = view;
        if (leader !== null && outage.over)
          return [
            // Patroni's status is 200 even if another member than the requested one has become the leader.
            [null, leader.name].includes(awaited.candidate) ? 'succeeded' : 'failed',
            success(awaited, leader.name, outage, aboutSlots(view, leader.name)),
          ];
        if (leader?.name === awaited.from && failover === null)
          return ['failed', withReason(503, `${verb(awaited)} failed`, changes.refusal)];
      }
      if (clock.now() >= deadline) break;
      await changes.wait(deadline - clock.now());
    }
    const why = changes.refusal ?? (last && whyUnknown(operator, awaited, last));
    return ['unknown', withReason(503, `${verb(awaited)} status unknown`, why)];
  } finally {
    changes.end();
  }
}

/** Whether the change of leader is still making progress (rule S11). */
class Advance {
  readonly #from: string | null;
  /** The replay LSN of each member that has held the leader key since the request. */
  readonly #replayed = new Map<string, number>();
  /** When this member's first promotion began. Further attempts do not count as progress. */
  #promotionAt: number | null = null;

  constructor(from: string | null) {
    this.#from = from;
  }

  /** Returns whether there is progress. A running job counts, because it fails by itself when it stalls. */
  see({ leader, members }: ClusterView, own: Snapshot): boolean {
    if (leader === null) return false;
    const job = own.name === leader.name ? unfinished(own.job) : null;
    const member = members.find(({ name }) => name === leader.name);
    if (leader.name === this.#from) return job?.kind === 'handover' || member?.state === 'stopping';
    if (job?.kind === 'promote') this.#promotionAt ??= job.startedAt;
    const replayed = member?.replayLsn ?? 0;
    const advanced = replayed > (this.#replayed.get(leader.name) ?? -1);
    if (advanced) this.#replayed.set(leader.name, replayed);
    return advanced || job?.startedAt === this.#promotionAt;
  }
}

function whyUnknown(operator: Operator, awaited: Awaited, { leader }: ClusterView): string | null {
  if (leader === null) return reasonOf(operator, awaited);
  if (leader.name === awaited.from) return null;
  return `${leader.name} has the leader key, but is not promoted and takes no writes yet; see tenurectl why`;
}

/** Explains why there is no leader yet, or where to find out, and reminds the caller that the request stays pending. */
function reasonOf({ snapshot }: Operator, { candidate }: Awaited): string {
  const { name, decision } = snapshot();
  const own = candidate === name ? decision?.why : undefined;
  const why = own ?? `see GET /patroni on ${candidate ?? 'each member'}`;
  return `no leader yet (${why}); the request stays pending until a leader is elected; cancel it with DELETE /switchover`;
}

function verb({ action }: Awaited): string {
  return action === 'failover' ? 'Failover' : 'Switchover';
}

/** `/status` is still the former primary's, or already has the losses. Null: nothing is lost. */
function aboutSlots(view: ClusterView, leader: string): string | null {
  const { logical } = view.status;
  const isFormer = logical?.primary !== leader;
  const names = [...(logical?.lost ?? []), ...(isFormer ? slotsOfPrimary(logical) : [])];
  const lost = slotsLackedBy(memberNamed(view, leader), names);
  return lost.length === 0
    ? null
    : `${leader} lacks the logical slot ${lost.join(', ')}; see tenurectl doctor`;
}

function success(
  { action, candidate }: Awaited,
  leader: string,
  { ms }: Outage,
  why: string | null,
): Reply {
  const did = action === 'failover' ? 'failed over' : 'switched over';
  const text =
    candidate === null || candidate === leader
      ? `Successfully ${did} to "${leader}"`
      : `${did[0]?.toUpperCase()}${did.slice(1)} to "${leader}" instead of "${candidate}"`;
  const done = reply(200, text, why);
  if (ms === null) return done;
  return { ...done, headers: { ...done.headers, 'tenure-outage-ms': String(ms) } };
}

/** Measures the time from when the old primary refuses writes until the new one is observed to accept them. */
class Outage {
  readonly #from: string | null;
  readonly #askedAt: number;
  #began: number | null = null;
  /** The old leader failed at an unknown time, and only the loss of its key was observed. */
  #isUnseen = false;
  #ended: number | null = null;

  constructor(from: string | null, askedAt: number) {
    this.#from = from;
    this.#askedAt = askedAt;
  }

  get over(): boolean {
    return this.#ended !== null;
  }

  /**
   * Null unless both ends of the outage were observed. The start is unknown after a crash, or without an old primary.
   */
  get ms(): number | null {
    if (this.#isUnseen || this.#began === null || this.#ended === null) return null;
    return Math.max(0, Math.round(this.#ended - this.#began));
  }

  see(view: ClusterView, snapshot: Snapshot, now: number): void {
    if (this.#from !== null) this.#began ??= this.#stopSeen(view, snapshot, now);
    const leader = view.leader?.name ?? null;
    if (leader === null || leader === this.#from || this.#ended !== null) return;
    const own = snapshot.name === leader ? snapshot : null;
    if (takesWrites(own ?? view.members.find(({ name }) => name === leader))) this.#ended = now;
  }

  #stopSeen(view: ClusterView, snapshot: Snapshot, now: number): number | null {
    if (snapshot.name === this.#from) {
      // The status keeps the last job until the next one begins, so this stop may predate the request.
      const since = snapshot.job?.stoppingSince ?? null;
      return since !== null && since >= this.#askedAt ? since : null;
    }
    const member = view.members.find(({ name }) => name === this.#from);
    const runs = member?.state === 'running';
    if (runs && view.leader?.name === this.#from) return null;
    this.#isUnseen = runs && view.handover?.leader !== this.#from;
    return now;
  }
}

/** Wakes the wait when etcd or this member may have changed since the last `reset`. */
class Changes {
  readonly #operator: Operator;
  readonly #end: () => void;
  #wake = new AbortController();
  /** Why this member, as the leader, refused the switchover. Saved because its next decision replaces the reason. */
  refusal: string | null = null;

  constructor(operator: Operator) {
    this.#operator = operator;
    this.#end = operator.onChange(() => {
      const { decision } = operator.snapshot();
      if (decision?.rule === 'hand-over.refused') this.refusal = decision.why;
      this.#wake.abort();
    });
  }

  reset(): void {
    this.#wake = new AbortController();
  }

  async wait(ms: number): Promise<void> {
    await this.#operator.clock.wait(ms, this.#wake.signal);
  }

  end(): void {
    this.#end();
  }
}
