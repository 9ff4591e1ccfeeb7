/** `tenurectl restart --rolling`. */
import { messageOf } from '../../../base/errors.ts';
import { shell } from '../../doctor/remedies.ts';
import { postAndWait } from '../../long-request.ts';
import { REFUSED } from '../../member-commands.ts';
import { refusalOf } from '../../refusals.ts';
import { CtlError, type Session } from '../../session.ts';
import type { ProcedureDefinition, ProcedureOptions } from '../procedure.ts';
import { cancelProcedure, runProcedure } from '../runner.ts';
import { SILENCE_MS, type SwitchOver, switchOverOnce } from '../switchover.ts';
import { type Action, type Facts, type State, stateSchema } from './model.ts';
import { nextStep } from './next-step.ts';
import { Observer } from './observe.ts';
import { planOf } from './plan.ts';

const KIND = 'rolling-restart';
const RETRY_MS = 1000;

export interface RollingOptions extends ProcedureOptions {
  readonly pending?: boolean;
  readonly terminate?: boolean;
  readonly cancel?: boolean;
}

export async function rollingRestart(session: Session, options: RollingOptions): Promise<void> {
  if (!options.cancel)
    return await runProcedure(session, new RollingRestart(session, options), options);
  if (!(await cancelProcedure(session, KIND)))
    throw new CtlError('there is no unfinished rolling restart');
  session.terminal.say('Success: the rolling restart was cancelled');
}

class RollingRestart implements ProcedureDefinition<Facts, State, Action> {
  readonly kind = KIND;
  readonly title = 'Rolling restart';
  readonly command: string;
  readonly stateSchema = stateSchema;
  question: string | null;
  readonly #session: Session;
  readonly #options: RollingOptions;
  readonly #observer: Observer;
  readonly #switchOver: SwitchOver;
  #lastRefusal = '';

  constructor(session: Session, options: RollingOptions) {
    this.#session = session;
    this.#options = options;
    this.#observer = new Observer(session);
    this.#switchOver = switchOverOnce(session);
    this.command = shell('tenurectl', 'restart', '--rolling', session.scope);
    this.question = `Are you sure you want to restart cluster ${session.scope} in this order?`;
  }

  observe(...[view]: Parameters<Observer['observe']>): Promise<Facts> {
    return this.#observer.observe(view);
  }

  async plan({ cluster }: Facts): Promise<ReturnType<typeof planOf>> {
    const plan = planOf(await this.#observer.settle(cluster), this.#options.pending === true);
    if (plan.idle) this.question = null;
    return plan;
  }

  next(facts: Facts, state: State): ReturnType<typeof nextStep> {
    const { timeout, terminate = false } = this.#options;
    return nextStep(facts, state, { timeoutMs: timeout * 1000, terminate });
  }

  act(action: Action): Promise<void> {
    return action.do === 'switchover'
      ? this.#switchOver(action.leader, action.candidate)
      : this.#restart(action.name, action.role);
  }

  /** Returns also when the outcome is unknown, or the member refuses for now. */
  async #restart(name: string, role: string): Promise<void> {
    const { clock, store, terminal } = this.#session;
    const member = (await store.read()).members.find((one) => one.name === name);
    if (member === undefined) return;
    const answer = await postAndWait(this.#session, member, 'restart', SILENCE_MS, { role }).catch(
      messageOf,
    );
    if (typeof answer !== 'string') {
      if (answer.status === 200) return;
      if (answer.status !== 503) throw new CtlError(refusalOf(name, answer));
      if (!REFUSED.test(answer.text))
        throw new CtlError(
          `the restart of ${name} failed, so no further member is restarted: ${answer.text.trim()}`,
        );
    }
    const refusal =
      typeof answer === 'string' ? `${name} does not answer: ${answer}` : refusalOf(name, answer);
    if (refusal !== this.#lastRefusal) terminal.warn(refusal);
    this.#lastRefusal = refusal;
    await clock.wait(RETRY_MS);
  }
}
