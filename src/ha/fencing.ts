/** Carries out the fencing policy of src/core/fencing.ts. Nothing else sets or lifts the fence's deadline. */
import type { Clock } from '../base/clock.ts';
import {
  type FencingAction,
  type FencingEvent,
  fencingPolicy,
  INITIAL_FENCING,
  mayStillServe,
  startupDeadline,
} from '../core/fencing.ts';
import { mayTakeWrites } from '../core/leader/pending-promotion.ts';
import type { Fence } from '../fence/fence.ts';
import type { Postgres } from '../postgres/postgres.ts';
import type { NodeState } from '../state/state.ts';
import type { Status } from '../status/status.ts';
import type { Jobs } from './act/jobs.ts';
import type { LeaseKeeper } from './lease/renewal.ts';
import type { PolicySource } from './policy-source.ts';

export interface FencingOptions {
  readonly clock: Clock;
  readonly fence: Fence;
  readonly lease: LeaseKeeper;
  readonly jobs: Jobs;
  readonly postgres: Postgres;
  readonly nodeState: NodeState;
  readonly policy: PolicySource;
  readonly status: Status;
}

export class Fencing {
  readonly #options: FencingOptions;
  #state = INITIAL_FENCING;

  constructor(options: FencingOptions) {
    this.#options = options;
  }

  /** A pause has ended, and PostgreSQL may accept writes although no renewal has been proven since. */
  get writesUnbounded(): boolean {
    return this.#state.unprovenAfterPause && this.mayTakeWrites();
  }

  mayTakeWrites(): boolean {
    const { status, jobs, nodeState } = this.#options;
    const { postgres, seenSince } = status;
    const { promotionAsked } = nodeState.node;
    return mayTakeWrites({ postgres, job: jobs.state, seenSince, promotionAsked });
  }

  /**
   * Finds or starts the guard, observes PostgreSQL for the first time, and starts the lease renewals.
   * @throws GuardError no guard runs, and none can be started
   */
  async start(): Promise<void> {
    const { clock, fence, postgres, policy, nodeState, status } = this.#options;
    const guardDeadline = await fence.open();
    const now = clock.now();
    const { settings } = policy;
    const deadline = startupDeadline(guardDeadline, now, settings.retryTimeoutMs);
    if (mayStillServe(nodeState.node.leaseId, deadline, now, settings.paused))
      this.handle({ kind: 'former-leader', deadline, isStandby: await postgres.isStandbyOnDisk() });
    const facts = await postgres.observe({ searchWalEnd: false });
    status.observedPostgres(facts, now);
    const guardArmed = guardDeadline !== null;
    this.handle({ kind: 'first-observation', postgres: facts, deadline, guardArmed });
  }

  /** Synchronous, so that the fence has a new deadline as soon as the lease has. */
  handle(event: FencingEvent): void {
    const { policy, lease, jobs, nodeState } = this.#options;
    const { state, actions } = fencingPolicy(this.#state, event, {
      settings: policy.settings,
      lease: lease.facts(),
      job: jobs.state,
      promotionAsked: nodeState.node.promotionAsked,
      mayTakeWrites: this.mayTakeWrites(),
    });
    // An action on the lease can move the deadline, which calls this method again.
    this.#state = state;
    for (const action of actions) this.#carryOut(action);
  }

  #carryOut(action: FencingAction): void {
    const { clock, fence, lease, policy } = this.#options;
    const { ttlMs, retryTimeoutMs } = policy.settings;
    switch (action.do) {
      case 'arm':
      case 'extend':
        fence[action.do](action.deadline, action.ttlMs);
        break;
      case 'extendUnlessPassed':
        if (action.deadline > clock.now()) fence.extend(action.deadline, action.ttlMs);
        break;
      case 'disarm':
        fence.disarm();
        break;
      case 'close':
        fence.close(action.safe);
        break;
      case 'startRenewals':
        lease.startRenewals(ttlMs, retryTimeoutMs, action.graceUntil);
        break;
      case 'allowUntil':
        lease.allow(action.deadline);
        break;
      case 'renewNow':
        lease.renewNow();
        break;
      case 'clearDeadline':
        lease.clearDeadline();
        break;
    }
  }
}
