/** Turns changes of PostgreSQL's state into callback events, each reported once. */

import {
  type CallbackEvent,
  type CallbackState,
  demotionCallback,
  INITIAL_CALLBACK_STATE,
  nextCallback,
} from '../core/model/events.ts';
import type { MemberFacts } from '../core/model/member-state.ts';
import type { Decision, JobState, Observation, PostgresFacts } from '../core/model/model.ts';

export class CallbackTracker {
  readonly #emit: (event: CallbackEvent) => void;
  #reported: CallbackState = INITIAL_CALLBACK_STATE;

  /** @param emit must not block */
  constructor(emit: (event: CallbackEvent) => void) {
    this.#emit = emit;
  }

  see(
    facts: PostgresFacts,
    job: JobState | null,
    member?: Pick<MemberFacts, 'holdsLeaderKey' | 'standbyCluster'>,
  ): void {
    // A standby leader that is being promoted does not become a replica in between.
    const leads =
      member?.holdsLeaderKey && (member.standbyCluster || this.#reported.role === 'standby_leader');
    const { callbackState: told, event } = nextCallback(
      this.#reported,
      facts,
      job,
      leads ? 'standby_leader' : 'replica',
    );
    this.#reported = told;
    if (event !== null) this.#emit(event);
  }

  decided(observation: Observation, decision: Decision): void {
    const { callbackState: told, event } = demotionCallback(this.#reported, decision, observation);
    this.#reported = told;
    if (event !== null) this.#emit(event);
  }

  /** New settings have been applied. */
  reloaded(): void {
    const { running, role } = this.#reported;
    if (running !== null && role !== null) this.#emit({ action: 'on_reload', role });
  }
}
