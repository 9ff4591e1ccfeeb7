/** `tenurectl drain` and `undrain`: their procedures and actions. */
import { z } from 'zod';
import { isDrained } from '../../../core/model/drain.ts';
import { shell } from '../../../health/remedies.ts';
import { refusalOf } from '../../../peers/member-status.ts';
import { CtlError } from '../../../procedures/errors.ts';
import { type LiveCluster, liveMember, observeMembers } from '../../../procedures/members.ts';
import type { Plan, ProcedureDefinition, ProcedureOptions } from '../../../procedures/procedure.ts';
import { roleChanges } from '../../../procedures/role-change.ts';
import { interruptProcedure, runProcedure } from '../../../procedures/runner.ts';
import type { Session } from '../../../procedures/session.ts';
import { switchOverOnce, withSwitchoverWarnings } from '../switchover.ts';
import { drainPlan, drainProblems, drainWarnings, noSuchMember } from './checks.ts';
import { type DrainFacts, drainObserver, ETCD_ANSWER_MS } from './facts.ts';
import { type DrainAction, nextDrainStep } from './next-step.ts';
import { nextUndrainStep } from './undrain-step.ts';

export interface DrainOptions extends ProcedureOptions {
  readonly skipEtcdCheck?: boolean;
}

export interface UndrainOptions extends ProcedureOptions {
  readonly now?: boolean;
}

const drainTitle = (name: string): string => `Draining ${name}`;

function planOf(facts: DrainFacts): Plan<null> {
  return { state: null, problems: drainProblems(facts), lines: drainPlan(facts) };
}

export async function drain(session: Session, name: string, options: DrainOptions): Promise<void> {
  const flags = options.skipEtcdCheck ? ['--skip-etcd-check'] : [];
  const switchOver = switchOverOnce(session);
  const observe = drainObserver(session, name, {
    checksEtcd: !options.skipEtcdCheck,
    timeoutMs: options.timeout * 1000,
  });
  const definition: ProcedureDefinition<DrainFacts, null, DrainAction> = {
    kind: 'drain',
    title: drainTitle(name),
    command: shell('tenurectl', 'drain', session.scope, name, ...flags),
    question: `Drain ${name}?`,
    stateSchema: z.null(),
    observe,
    plan: (facts) =>
      facts.view.leader?.name === name
        ? withSwitchoverWarnings(session, facts.view, planOf(facts), (view) =>
            observe(view).then(planOf),
          )
        : planOf(facts),
    roleChanges,
    next: nextDrainStep,
    warnings: (facts) => (drainProblems(facts).length === 0 ? drainWarnings(facts) : []),
    act: (action) =>
      action.do === 'switchover'
        ? switchOver(name, action.candidate)
        : carryOut(session, name, action),
  };
  await runProcedure(session, definition, options);
  if (options.dryRun) return;
  session.terminal.say(`Afterwards, run: ${shell('tenurectl', 'undrain', session.scope, name)}`);
}

async function carryOut(
  session: Session,
  name: string,
  action: Exclude<DrainAction, { do: 'switchover' }>,
): Promise<void> {
  const { store, clock, members } = session;
  if (action.do === 'mark')
    return await store.writeDrained(name, { since: clock.wall().toISOString(), etcd: action.etcd });
  const member = (await store.read()).members.find((one) => one.name === name);
  const body = { to: action.to };
  // Without an answer, the next observation shows what has happened.
  const answer = await (
    member && members.send(member, 'PUT', 'api/db/etcd/leader', ETCD_ANSWER_MS, body)
  )?.catch(() => undefined);
  if (answer !== undefined && answer.status !== 200) throw new CtlError(refusalOf(name, answer));
}

export async function undrain(
  session: Session,
  name: string,
  options: UndrainOptions,
): Promise<void> {
  const { store, scope, terminal } = session;
  const title = `Undraining ${name}`;
  const cancelled = !options.dryRun && (await interruptProcedure(session, drainTitle(name)));
  if (cancelled) terminal.say(`Cancelled the drain of ${name}`);
  const view = await store.read();
  const replacesAnother = ![undefined, title, drainTitle(name)].includes(view.procedure?.title);
  // The member may be the only one left to lead or to confirm commits, so no procedure may hold this up.
  if ((options.now || view.leader === null) && isDrained(view, name) && !options.dryRun) {
    if (replacesAnother) {
      await store.writeDrained(name, null);
      return terminal.say(`Success: ${name} is no longer drained`);
    }
    await interruptProcedure(session, title);
  }
  const definition: ProcedureDefinition<LiveCluster, null, null> = {
    kind: 'undrain',
    title,
    command: shell('tenurectl', 'undrain', scope, name),
    question: replacesAnother ? `Undrain ${name}?` : null,
    stateSchema: z.null(),
    observe: (view) => observeMembers(session, view),
    plan: (cluster) => {
      const drained = isDrained(cluster.view, name);
      const when = options.now ? 'at once' : 'once it streams and has caught up (--now: at once)';
      const otherwise = cancelled ? [] : [`${name} is not drained.`];
      return {
        state: null,
        problems: drained || liveMember(cluster, name) ? [] : [noSuchMember(cluster, name)],
        lines: drained ? [`${name} returns to service ${when}.`] : otherwise,
      };
    },
    next: (cluster) => nextUndrainStep(cluster, name, options.now === true),
    act: () => store.writeDrained(name, null),
  };
  await runProcedure(session, definition, options);
}
