/** `tenurectl restart --rolling`. */
import { messageOf } from '../../../base/errors.ts';
import { shell } from '../../../health/remedies.ts';
import { postAndWait } from '../../../peers/long-request.ts';
import { refusalOf } from '../../../peers/member-status.ts';
import { CtlError } from '../../../procedures/errors.ts';
import type { ProcedureDefinition, ProcedureOptions } from '../../../procedures/procedure.ts';
import { cancelProcedure, runProcedure } from '../../../procedures/runner.ts';
import type { Session } from '../../../procedures/session.ts';
import type { MachineServices } from '../../../protocol/machine-services.ts';
import { REFUSED } from '../../member-commands.ts';
import {
  SILENCE_MS,
  type SwitchOver,
  switchOverOnce,
  withSwitchoverWarnings,
} from '../switchover.ts';
import { type Action, type Facts, type State, stateSchema } from './model.ts';
import { nextStep } from './next-step.ts';
import { Observer } from './observe.ts';
import { planOf } from './plan.ts';
import { membersDone } from './progress.ts';
import { withRenewals } from './renewal-plan.ts';
import { titleOf } from './renewals.ts';

const KIND = 'rolling-restart';
const RETRY_MS = 1000;

export interface RollingOptions extends ProcedureOptions {
  readonly pending?: boolean;
  readonly terminate?: boolean;
  readonly cancel?: boolean;
}

export async function rollingRestart(session: Session, options: RollingOptions): Promise<void> {
  if (!options.cancel) {
    const services = (await session.services?.()) ?? null;
    return await runProcedure(session, new RollingRestart(session, services, options), options);
  }
  if (!(await cancelProcedure(session, KIND)))
    throw new CtlError('there is no unfinished rolling restart');
  session.terminal.say('Success: the rolling restart was cancelled');
}

class RollingRestart implements ProcedureDefinition<Facts, State, Action> {
  readonly kind = KIND;
  readonly title = 'Rolling restart';
  readonly command: string;
  readonly stateSchema = stateSchema;
  readonly membersDone = membersDone;
  question: string | null;
  readonly #session: Session;
  readonly #options: RollingOptions;
  readonly #services: MachineServices | null;
  readonly #observer: Observer;
  readonly #switchOver: SwitchOver;
  #lastRefusal = '';

  constructor(session: Session, services: MachineServices | null, options: RollingOptions) {
    this.#services = services;
    this.#session = session;
    this.#options = options;
    this.#observer = new Observer(session, services);
    this.#switchOver = switchOverOnce(session);
    this.command = shell('tenurectl', 'restart', '--rolling', session.scope);
    this.question = `Are you sure you want to restart cluster ${session.scope} in this order?`;
  }

  observe(...[view]: Parameters<Observer['observe']>): Promise<Facts> {
    return this.#observer.observe(view);
  }

  async plan({ cluster }: Facts): Promise<ReturnType<typeof planOf>> {
    const pendingOnly = this.#options.pending === true;
    const planFor = async (seen: Facts['cluster']): Promise<ReturnType<typeof planOf>> =>
      planOf(await this.#observer.settle(seen), pendingOnly);
    let plan = await planFor(cluster);
    if (plan.switchesOver)
      plan = await withSwitchoverWarnings(this.#session, cluster.view, plan, async (view) =>
        planFor((await this.observe(view)).cluster),
      );
    if (this.#services !== null && plan.problems.length === 0)
      plan = await withRenewals(plan, this.#services, pendingOnly, this.#session.clock);
    if (plan.idle) this.question = null;
    return plan;
  }

  next(facts: Facts, state: State): ReturnType<typeof nextStep> {
    const { timeout, terminate = false } = this.#options;
    return nextStep(facts, state, { timeoutMs: timeout * 1000, terminate });
  }

  act(action: Action): Promise<void> {
    if (action.do === 'renew') return this.#renew(action);
    return action.do === 'switchover'
      ? this.#switchOver(action.leader, action.candidate)
      : this.#restart(action.name, action.role);
  }

  /** Returns also when the outcome is unknown, or the member refuses for now. */
  async #restart(name: string, role: string): Promise<void> {
    const { store } = this.#session;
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
    await this.#pauseAfter(refusal);
  }

  async #renew(action: Extract<Action, { do: 'renew' }>): Promise<void> {
    const { address, service, instance } = action;
    const obstacle = await this.#services?.restart(address, { service, instance });
    if (!obstacle) return;
    const refusal = `cannot restart ${titleOf(action)}: ${obstacle.why}`;
    if (!obstacle.temporary) throw new CtlError(refusal);
    await this.#pauseAfter(refusal);
  }

  async #pauseAfter(refusal: string): Promise<void> {
    const { clock, terminal } = this.#session;
    if (refusal !== this.#lastRefusal) terminal.warn(refusal);
    this.#lastRefusal = refusal;
    await clock.wait(RETRY_MS);
  }
}
