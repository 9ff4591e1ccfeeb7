/** Turns changes of PostgreSQL's state into callback events, each reported once. */

import {
  type CallbackEvent,
  TOLD_NOTHING,
  type Told,
  tell,
  tellDemotion,
} from '../core/model/events.ts';
import type { MemberFacts } from '../core/model/member-state.ts';
import type { Decision, JobState, Observation, PostgresFacts } from '../core/model/model.ts';

export class CallbackTracker {
  readonly #say: (event: CallbackEvent) => void;
  #told: Told = TOLD_NOTHING;

  /** @param log returns at once */
  constructor(log: (event: CallbackEvent) => void) {
    this.#say = log;
  }

  see(
    facts: PostgresFacts,
    job: JobState | null,
    member?: Pick<MemberFacts, 'holdsLeaderKey' | 'standbyCluster'>,
  ): void {
    // A standby leader that is being promoted does not become a replica in between.
    const leads =
      member?.holdsLeaderKey && (member.standbyCluster || this.#told.role === 'standby_leader');
    const { told, event } = tell(this.#told, facts, job, leads ? 'standby_leader' : 'replica');
    this.#told = told;
    if (event !== null) this.#say(event);
  }

  decided(observation: Observation, decision: Decision): void {
    const { told, event } = tellDemotion(this.#told, decision, observation);
    this.#told = told;
    if (event !== null) this.#say(event);
  }

  /** New settings have been applied. */
  reloaded(): void {
    const { running, role } = this.#told;
    if (running !== null && role !== null) this.#say({ action: 'on_reload', role });
  }
}
