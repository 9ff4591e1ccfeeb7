/**
 * Carries out single steps of a decision. All choices were made by the rules; each write only checks again that
 * its precondition still holds (rule S2).
 */

import type { Measures } from '../../base/measures.ts';
import { othersMayLead } from '../../core/election/successors.ts';
import { validHandover } from '../../core/memory/last-leader.ts';
import { stepTimeoutMs } from '../../core/memory/slow-cluster.ts';
import type { MemoryEvent } from '../../core/memory/transitions.ts';
import { recordedHistory } from '../../core/model/history.ts';
import type { ClusterView, Observation, Step } from '../../core/model/model.ts';
import { StoreRefused } from '../../store/keyvalue.ts';
import type { Leadership, Store } from '../../store/store.ts';
import type { Failsafe } from '../failsafe/failsafe.ts';
import { freshView } from '../observe/fresh-view.ts';
import {
  clusterOf,
  JobStarter,
  type JobStarterOptions,
  postmasterOf,
  refuseUnless,
  StepRefused,
} from './start-job.ts';
import { castVote } from './vote.ts';

export { StepRefused } from './start-job.ts';

import type { PolicySource } from '../policy-source.ts';

export interface ActOptions extends JobStarterOptions {
  readonly store: Store;
  readonly failsafe: Pick<Failsafe, 'standing'>;
  readonly measures: Pick<Measures, 'elected'>;
  readonly policy: Pick<PolicySource, 'initialConfig' | 'lastConfig' | 'seenConfig'>;
}

const ORPHANS_TIMEOUT_MS = 5_000;

export class Act {
  readonly #options: ActOptions;
  readonly #starter: JobStarter;
  /** The last logged error from opening the client gate. */
  #clientGateError = '';

  constructor(options: ActOptions) {
    this.#options = options;
    this.#starter = new JobStarter(options);
  }

  /**
   * @param events receives what the next decision must know, also if the step then fails
   * @throws StepRefused, or an error of etcd or PostgreSQL
   */
  async carryOut(step: Step, observation: Observation, events: MemoryEvent[]): Promise<void> {
    const { store, postgres, jobs, name } = this.#options;
    switch (step.do) {
      case 'raceInitialize':
        return refuseUnless(await store.raceInitialize(name), 'failed to acquire initialize lock');
      case 'releaseInitialize':
        return refuseUnless(
          await store.releaseInitialize(name, step.modRevision, step.leaving),
          'cannot release /initialize: this member does not hold it',
        );
      case 'restoreInitialize':
        return store.restoreInitialize(step.systemIdentifier);
      case 'finishBootstrap':
        return this.#finishBootstrap(step.systemIdentifier, observation.settings.ttlMs);
      case 'campaign':
      case 'claim':
      case 'takeOver':
        return this.#acquireKeyOrTimeline(step, clusterOf(observation), observation);
      case 'dropLeaderKey':
        return refuseUnless(await store.dropLeaderKey(step), 'the leader key has changed');
      case 'unclaim':
      case 'resign':
        return this.#resign(step, observation);
      case 'startJob':
        return this.#starter.begin(step.job, observation);
      case 'cancelJob':
        return jobs.cancel();
      case 'vote':
      case 'withdrawVote':
      case 'fastForward':
      case 'follow':
      case 'endConflicts':
        return this.#asStandby(step);
      case 'slots':
        return this.#changeSlots(step);
      case 'writeSync':
      case 'setSynchronousNames':
      case 'endSender':
        return this.#synchronize(step, observation, events);
      case 'openDoor':
        return this.#openClientGate();
      case 'killEverything':
        return this.#killEverything();
      case 'resumeServer':
        return postgres.suspension?.end();
      case 'markStandby':
        return postgres.markStandby();
      case 'killOrphans':
        await postgres.killOrphans(ORPHANS_TIMEOUT_MS);
        return;
      case 'writeHistory':
        return this.#writeHistory(step.timeline, observation, events);
      case 'tellUnconfirmed':
      case 'writeInitialize':
      case 'writeDemotion':
      case 'writeConfig':
        return refuseUnless(await this.#writeAsLeader(step), 'no longer the leader');
      case 'clearFailover':
        return refuseUnless(
          await store.clearFailover(this.#leadership(), step.modRevision),
          'the failover key has changed',
        );
      case 'answer':
        return this.#options.requests.settle(step.request, step);
      case 'dropSchedule':
        return this.#dropSchedule(step.why);
      case 'withdraw':
      case 'exit':
        return; // The HA loop carries these out itself.
    }
  }

  #dropSchedule(why: string): void {
    this.#options.log('info', `removed the scheduled restart: ${why}`);
    this.#options.requests.unschedule();
  }

  async #asStandby(
    step: Extract<
      Step,
      { do: 'vote' | 'withdrawVote' | 'fastForward' | 'follow' | 'endConflicts' }
    >,
  ): Promise<void> {
    const { store, postgres, name } = this.#options;
    switch (step.do) {
      case 'vote':
        return castVote(this.#options, step);
      case 'withdrawVote':
        return store.deleteVote(name);
      case 'fastForward':
        await postgres.follow({ ...step.from, fastForward: true });
        await postgres.resumeReplay?.();
        return postgres.terminateConflicts?.('on the failover candidate');
      case 'follow':
        return this.#follow(step);
      case 'endConflicts':
        return postgres.terminateConflicts?.(step.when);
    }
  }

  async #follow({ upstream }: Extract<Step, { do: 'follow' }>): Promise<void> {
    const { postgres, log } = this.#options;
    if (await postgres.follow(upstream))
      log('info', upstream ? `following ${upstream.name}` : 'no longer following any member');
  }

  async #changeSlots(step: Extract<Step, { do: 'slots' }>): Promise<void> {
    const { postgres, nodeState, log } = this.#options;
    await postgres.slots(step);
    nodeState.slots?.forget(step.drop);
    for (const name of step.drop)
      log('info', `dropped replication slot ${name}: no member and no entry of slots needs it`);
  }

  /** Also cancels the job: a start delayed by a hung disk could otherwise run after the key is released (S1). */
  #killEverything(): void {
    this.#options.jobs.cancel();
    this.#options.postgres.killEverything();
  }

  #leadership(): Leadership {
    const { leadership } = this.#options.lease;
    if (leadership === null) throw new StepRefused('no longer the leader');
    return leadership;
  }

  async #writeAsLeader(
    step: Extract<
      Step,
      { do: 'tellUnconfirmed' | 'writeInitialize' | 'writeConfig' | 'writeDemotion' }
    >,
  ): Promise<boolean> {
    const { store, policy, log } = this.#options;
    const leadership = this.#leadership();
    if (step.do === 'writeConfig')
      return store.writeConfig(leadership, policy.lastConfig, policy.seenConfig === null);
    if (step.do === 'writeDemotion')
      return store.writeDemotion(leadership, {
        leader: this.#options.name,
        floorLsn: step.lsn,
        timeline: step.timeline,
        candidate: null,
      });
    if (step.do === 'writeInitialize')
      return store.writeInitialize(leadership, step.systemIdentifier);
    log('warning', step.fate);
    return store.writeUnconfirmed(leadership, null);
  }

  async #synchronize(
    step: Extract<Step, { do: 'writeSync' | 'setSynchronousNames' | 'endSender' }>,
    observation: Observation,
    events: MemoryEvent[],
  ): Promise<void> {
    const { store, postgres } = this.#options;
    switch (step.do) {
      case 'writeSync': {
        const leadership = this.#leadership();
        events.push({ kind: 'sync-write', settled: false });
        const written = await store.writeSync(leadership, step.content, step.modRevision);
        events.push({ kind: 'sync-write', settled: true });
        return refuseUnless(written, 'no longer the leader, or /sync has changed');
      }
      case 'setSynchronousNames':
        return this.#setSynchronousNames(step.names, stepTimeoutMs(observation), events);
      case 'endSender':
        return postgres.terminateWalSender(step.pid, step.startedAt);
    }
  }

  /** A failure does not block later steps. The next HA cycle tries again. */
  async #openClientGate(): Promise<void> {
    const { postgres, log } = this.#options;
    try {
      await postgres.openClientGate();
      this.#clientGateError = '';
      log('info', 'pg_hba.conf admits clients again');
    } catch (error) {
      const why = String(error);
      if (why !== this.#clientGateError)
        log('error', `could not restore client access in pg_hba.conf: ${why}`);
      this.#clientGateError = why;
    }
  }

  /** This member wrote `/sync` as the leader, and must still lead when commits stop waiting for a standby (S2). */
  async #setSynchronousNames(
    names: string | null,
    timeoutMs: number,
    events: MemoryEvent[],
  ): Promise<void> {
    const { postgres, lease, clock } = this.#options;
    this.#leadership();
    const { deadline } = lease.facts();
    refuseUnless(
      deadline !== null && clock.now() < deadline,
      'the leader lease was not renewed in time',
    );
    // After a timeout the new names may still take effect, so the old ones count as unknown from here on.
    events.push({ kind: 'names-in-force', inForce: null });
    const applied = await postgres.setSynchronousNames(names, timeoutMs);
    const inForce = { names: applied.names, lsn: applied.flushedLsn, ofUser: names === null };
    events.push({ kind: 'names-in-force', inForce });
  }

  async #finishBootstrap(systemIdentifier: string, ttlMs: number): Promise<void> {
    const { lease, nodeState, fence, clock } = this.#options;
    // The lease was renewed at most ttl / 3 ago, so this deadline precedes its expiry.
    const result = await fence.guardDuring(clock.now() + ttlMs / 2, () =>
      lease.finishBootstrap(systemIdentifier, this.#options.policy.initialConfig),
    );
    if (!result.won) throw new StepRefused(`could not record the bootstrap in etcd: ${result.why}`);
    await nodeState.recordLease(lease.facts().leaseId);
  }

  async #acquireKeyOrTimeline(
    step: Extract<Step, { do: 'campaign' | 'claim' | 'takeOver' }>,
    cluster: ClusterView,
    observation: Observation,
  ): Promise<void> {
    const { lease, store, name, nodeState, failsafe, measures, clock } = this.#options;
    const seenTimelines = cluster.timelines?.modRevision ?? 0;
    if (step.do === 'claim') {
      const claimed = await store.reserveTimeline(
        name,
        this.#leadership(),
        step.claim,
        seenTimelines,
      );
      return refuseUnless(claimed, `timeline ${step.claim} could not be reserved`);
    }
    // A failsafe promise may be newer than the observation. It forbids a campaign unless its leader has released
    // the key.
    const promise = failsafe.standing;
    const releasedBy = validHandover({ observation, cluster })?.leader;
    if (step.do === 'campaign' && promise !== null && ![name, releasedBy].includes(promise.leader))
      throw new StepRefused(`${promise.leader} remains the leader in failsafe mode`);
    const result =
      step.do === 'campaign'
        ? await lease.campaign(
            step.claim,
            seenTimelines,
            () => this.#recordWin(step.claim, observation),
            step.sync,
            step.takeover,
          )
        : await lease.moveLeaderKey(step);
    if (!result.won) throw new StepRefused(`Could not take out TTL lock: ${result.why}`);
    if (step.do === 'campaign')
      measures.elected(
        observation.unreachable?.detectedAt ?? observation.memory.leaderlessSince,
        clock.now(),
      );
    // The promotion job waits for the record itself, so its preparation can overlap the write.
    if (step.do === 'campaign' && step.claim !== null) return;
    await nodeState.recordLease(lease.facts().leaseId);
  }

  /** Records the lease and the pending promotion in one early write, because clients wait for the promotion (F4). */
  #recordWin(claim: number | null, observation: Observation): void {
    const { nodeState, lease, log } = this.#options;
    const written = [nodeState.recordLease(lease.facts().leaseId)];
    if (claim !== null) written.push(nodeState.promoting(claim, postmasterOf(observation)));
    Promise.all(written).catch((error: unknown) =>
      log('warning', `could not record the pending promotion in node.record: ${String(error)}`),
    );
  }

  async #resign(
    step: Extract<Step, { do: 'unclaim' | 'resign' }>,
    { stopping, settings }: Observation,
  ): Promise<void> {
    const { lease, name, store, log } = this.#options;
    if (step.do === 'unclaim') {
      // If the reservations have changed, this does nothing and one timeline number stays unused.
      await store.releaseTimeline(this.#leadership(), step.modRevision);
      return;
    }
    const doubt = step.ifAlone ? await this.#whyNotAlone(settings) : null;
    if (doubt !== null) return log('warning', `leaving the leader key to expire: ${doubt}`);
    const marker = {
      leader: name,
      floorLsn: step.floorLsn,
      timeline: step.timeline,
      candidate: step.candidate,
    };
    try {
      refuseUnless(await lease.resign(marker, null), 'this member no longer holds the leader key');
    } catch (error) {
      // etcd will keep refusing (it may be full), so a stopping daemon does not retry.
      if (!stopping || !(error instanceof StoreRefused)) throw error;
      log('warning', `leaving the leader key to expire: ${error.message}`);
    }
  }

  /** Returns null if a fresh read shows no other failover candidate. Never rejects. */
  #whyNotAlone(settings: Observation['settings']): Promise<string | null> {
    const { clock, store, name } = this.#options;
    return freshView(clock, store).then(
      (view) =>
        othersMayLead(view, name, settings) ? 'another failover candidate has joined' : null,
      (error: unknown) => `cannot read the members from etcd (${String(error)})`,
    );
  }

  async #writeHistory(
    timeline: number,
    observation: Observation,
    events: MemoryEvent[],
  ): Promise<void> {
    const { postgres, store, name } = this.#options;
    const cluster = clusterOf(observation);
    const maximum = observation.settings.maximumTimelinesHistory;
    const { entries, writtenAt } = await postgres.history(timeline);
    // The member that reserved the timeline was its leader. Without a reservation, it is this member.
    const leader =
      cluster.timelines?.claims.findLast(([claimed]) => claimed === timeline)?.[1] ?? name;
    const newest = { at: isoWithZone(writtenAt), leader };
    const rows = recordedHistory(cluster.history ?? [], entries, newest, maximum);
    refuseUnless(await store.writeHistory(this.#leadership(), rows), 'no longer the leader');
    events.push({ kind: 'history-written', timeline });
  }
}

/** ISO 8601 with an explicit offset, as Patroni writes it in `/history`. */
function isoWithZone(at: Date | null): string | null {
  return at === null ? null : at.toISOString().replace(/Z$/, '000+00:00');
}
