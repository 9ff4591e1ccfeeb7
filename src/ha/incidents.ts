/** Logs events that span several decisions and that an operator must see: crashes, failovers and outages. */

import type { Log } from '../base/log/log.ts';
import { WarnOnce } from '../base/warn-once.ts';
import {
  type LeaderLoss,
  leaderLoss,
  takeoverLoss,
  whyNoPrimary,
} from '../core/election/outage.ts';
import { requestedFailover } from '../core/election/requested-candidate.ts';
import { alsoCrashed, hadCrashLoop } from '../core/leader/crashes.ts';
import { isWait } from '../core/log-level.ts';
import type { UnplannedStop } from '../core/model/memory.ts';
import type { Decision, Observation, Step } from '../core/model/model.ts';
import { promotionMarginMs } from '../core/model/timing.ts';
import { syncNameWarnings } from '../core/sync/standbys.ts';
import type { ServerEnd } from '../postgres/postgres.ts';

/** An ordinary election, restart or switchover ends within these times and is not reported as an outage. */
const LEADERLESS_MS = 5000;
const LEADER_DOWN_MS = 10_000;
const OUTAGE_REPEAT_MS = 10_000;
const WAIT_MS = 15_000;
const WAIT_REPEAT_MS = 60_000;

/** Marks the hints that PostgreSQL is down. */
export type HintCode = ServerEnd | 'fenced';

/** A condition that is reported once it has lasted, and again at intervals. */
class LastingCondition {
  readonly #since: number;
  #reportedAt: number | null = null;

  constructor(since: number) {
    this.#since = since;
  }

  get reported(): boolean {
    return this.#reportedAt !== null;
  }

  /** Returns whether a report is due, and if so counts it as made. */
  takeDue(now: number, firstMs: number, repeatMs: number): boolean {
    const dueAt = this.#reportedAt === null ? this.#since + firstMs : this.#reportedAt + repeatMs;
    if (now < dueAt) return false;
    this.#reportedAt = now;
    return true;
  }

  elapsedMs(now: number): number {
    return Math.round(now - this.#since);
  }

  duration(now: number): string {
    return `${Math.round((now - this.#since) / 1000)} s`;
  }
}

export class Incidents {
  readonly #log: Log;
  readonly #names: WarnOnce;
  #firstCycle = true;
  #lastStop: UnplannedStop | null = null;
  /** How the postmaster exited; known only of one that this daemon started. */
  #exit: string | null = null;
  /** The daemon itself is taking the present server down, outside of any job. */
  #killed = false;
  #deadline: number | null = null;
  #loss: LeaderLoss | null = null;
  #outage: LastingCondition | null = null;
  #wait: LastingCondition | null = null;

  constructor(log: Log) {
    this.#log = log;
    this.#names = new WarnOnce((text) => log('warning', text));
  }

  /** The postmaster's exit status and the fence's stops reach the loop only as hints. */
  hinted(why: string, code?: HintCode): void {
    if (code === 'postmaster-exit') this.#exit = why;
    if (code === 'fenced') this.#killed = true;
  }

  /** Once per HA cycle, before the decision is logged and carried out. */
  observed(observation: Observation, decision: Decision): void {
    if (this.#firstCycle) this.#reportEarlierCrash(observation);
    this.#firstCycle = false;
    this.#reportStop(observation);
    this.#reportLeaderLoss(observation);
    this.#reportOutage(observation, decision);
    this.#reportWait(observation, decision);
    if (observation.cluster.known)
      this.#names.see(...syncNameWarnings(observation, observation.cluster.value));
  }

  /** After each step that succeeded: of the members that race, only the winner reports a failover. */
  carriedOut(step: Step, observation: Observation): void {
    if (step.do === 'killEverything') this.#killed = true;
    this.#loss = takeoverLoss(observation, step) ?? this.#loss;
    if (step.do !== 'startJob') return;
    const { job } = step;
    if (job.kind === 'start') this.#killed = false;
    if (job.kind === 'promote') this.#reportFailover(observation, job.claim);
    // A standby that was streaming has no writes of its own.
    if (job.kind === 'reinitialize' && !observation.memory.streamed)
      this.#log(
        'warning',
        `reinitializing from ${job.from.name} on request: any writes that only this member holds are discarded`,
      );
  }

  #reportEarlierCrash({ postgres }: Observation): void {
    const { postmaster, control, dataDirectory, interrupted } = postgres;
    if (postmaster.kind !== 'none' || !control.known || interrupted !== null) return;
    const { state } = control.value;
    if (dataDirectory.kind !== 'cluster' || dataDirectory.unused || state.startsWith('shut down'))
      return;
    this.#log(
      'warning',
      `PostgreSQL was not shut down cleanly (pg_control: ${state}): it crashed or was killed before this daemon started`,
      { event: 'postgres.crashed' },
    );
  }

  #reportStop(observation: Observation): void {
    const { memory, lease, settings, now, postgres } = observation;
    const stop = memory.unplannedStop ?? null;
    // Fencing logs its own stops. The deadline is cleared in the cycle that finds the server down.
    const deadline = settings.paused ? null : (lease.deadline ?? this.#deadline);
    const fenced = deadline !== null && now >= deadline - promotionMarginMs(settings.ttlMs);
    if (stop !== null && stop !== this.#lastStop && !fenced && !this.#killed) {
      const maintenance = stop.kind === 'shutdown' && settings.paused;
      this.#log(maintenance ? 'info' : 'warning', describeStop(stop, observation, this.#exit), {
        event: stop.kind === 'shutdown' ? 'postgres.stopped_externally' : 'postgres.crashed',
      });
      this.#reportSharedCause(observation);
    }
    this.#lastStop = stop;
    this.#deadline = lease.deadline;
    // An answer does not end the fence's stop, because a fast shutdown takes a moment to begin.
    if (postgres.postmaster.kind === 'none') this.#killed = false;
    if (postgres.sql.known) this.#exit = null;
  }

  #reportSharedCause(observation: Observation): void {
    const other = alsoCrashed(observation);
    if (
      other === null ||
      !observation.lease.holdsLeaderKey ||
      !hadCrashLoop(observation.memory, observation.now)
    )
      return;
    this.#log(
      'error',
      `not switching over although PostgreSQL keeps crashing: ${other} kept crashing too as the primary; look for a common cause, such as a query or an extension`,
      { event: 'postgres.crash_loop' },
    );
  }

  #reportLeaderLoss(observation: Observation): void {
    if (!observation.cluster.known) return;
    const { leader } = observation.cluster.value;
    // The promotion of a standby leader, perhaps months after its election, is no failover.
    if (leader !== null && observation.settings.standbyCluster) this.#loss = null;
    // The winner may start its promotion in a later cycle.
    if (leader?.name === observation.name) return;
    const found = leaderLoss(observation, observation.cluster.value);
    const loss = found?.leader === observation.name ? null : found;
    if (loss?.leader === this.#loss?.leader) return;
    this.#loss = loss;
    if (loss === null) return;
    const next = observation.settings.paused
      ? 'no automatic failover in pause'
      : 'a failover is needed';
    this.#log('warning', `the cluster has no leader: ${loss.cause}; ${next}`, {
      event: 'cluster.no_leader',
      previous_leader: loss.leader,
    });
  }

  #reportFailover({ name, cluster }: Observation, timeline: number): void {
    if (this.#loss === null) return;
    const { leader, cause } = this.#loss;
    this.#loss = null;
    const manual = cluster.known && requestedFailover(cluster.value) === name;
    this.#log(
      'warning',
      `${manual ? 'manual failover' : 'failover'} from ${leader} to ${name}, promoting to timeline ${timeline}: ${cause}`,
      { event: 'failover.started', leader: name, previous_leader: leader, timeline },
    );
  }

  #reportOutage(observation: Observation, { why, rule }: Decision): void {
    const { now, cluster } = observation;
    const cause = whyNoPrimary(observation);
    if (cause === null) {
      if (this.#outage?.reported)
        this.#log(
          'warning',
          `the cluster has a primary again after ${this.#outage.duration(now)}`,
          { event: 'cluster.primary_restored', duration_ms: this.#outage.elapsedMs(now) },
        );
      this.#outage = null;
      return;
    }
    this.#outage ??= new LastingCondition(now);
    const firstMs = cluster.known && cluster.value.leader !== null ? LEADER_DOWN_MS : LEADERLESS_MS;
    if (!this.#outage.takeDue(now, firstMs, OUTAGE_REPEAT_MS)) return;
    const state = rule === 'follow.steady' ? '' : `; ${why} [${rule}]`;
    this.#log('error', `no primary for ${this.#outage.duration(now)}: ${cause}${state}`, {
      event: 'cluster.no_primary',
      rule,
      duration_ms: this.#outage.elapsedMs(now),
    });
  }

  #reportWait({ now }: Observation, decision: Decision): void {
    this.#wait = isWait(decision) ? (this.#wait ?? new LastingCondition(now)) : null;
    if (!this.#wait?.takeDue(now, WAIT_MS, WAIT_REPEAT_MS)) return;
    const { why, rule } = decision;
    this.#log('warning', `still waiting after ${this.#wait.duration(now)}: ${why} [${rule}]`, {
      event: 'decision.waiting',
      rule,
      duration_ms: this.#wait.elapsedMs(now),
    });
  }
}

function describeStop(
  { kind }: UnplannedStop,
  observation: Observation,
  exit: string | null,
): string {
  const role = observation.postgres.standbySignal ? 'a standby' : 'the primary';
  if (kind === 'shutdown') return `PostgreSQL was shut down as ${role}, and not by Tenure`;
  const cause =
    kind === 'child'
      ? 'a server process died, so the postmaster terminated all sessions to run crash recovery'
      : (exit ?? 'the postmaster exited without a clean shutdown');
  return `PostgreSQL crashed as ${role}: ${cause}; see the PostgreSQL log and the kernel log`;
}
