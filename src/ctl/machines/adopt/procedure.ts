/** Gives the adoption and its rollback to the procedure runner, and makes their plans. */

import { clock } from '../../../base/clock.ts';
import { isPaused } from '../../../core/model/cluster.ts';
import type { FormerRecord } from '../../../machines/adoption/files.ts';
import { FormerDaemon } from '../../../machines/adoption/former.ts';
import { ADOPTION } from '../../../machines/adoption/report.ts';
import { type Snapshot, withCluster } from '../../../machines/cluster.ts';
import { askMachine } from '../../../machines/protocol.ts';
import type { Plan, ProcedureOptions } from '../../../procedures/procedure.ts';
import { runProcedure } from '../../../procedures/runner.ts';
import { withSession } from '../session.ts';
import type { Host } from '../setup/install.ts';
import { type Context, carryOut } from './actions.ts';
import {
  type Action,
  nextOfAdoption,
  nextOfRollback,
  type State,
  unreadiness,
} from './next-step.ts';
import { clusterObstacles } from './obstacles.ts';
import { COMMANDS, nameOf } from './plan-text.ts';
import { type Observed, planRollback } from './rollback-plan.ts';
import { readSlots } from './rollback-slots.ts';
import { survey } from './survey.ts';
import { askWayBack } from './way-back.ts';

/** Each observation costs every machine several logins, while its daemon may be starting. */
const OBSERVE_MS = 500;

export async function runAdoption(
  { layout, terminal, owner }: Host,
  record: FormerRecord,
  options: ProcedureOptions & { readonly rollback?: boolean },
): Promise<void> {
  const { rollback } = options;
  const former = new FormerDaemon(record);
  await withCluster(layout, (cluster) =>
    withSession(cluster.machine, terminal, (session) => {
      const context: Context = {
        cluster,
        former,
        session,
        readSlots: (snapshot, leader) => readSlots(cluster.machine, snapshot, leader),
        askWayBack: (snapshot) => askWayBack(cluster.machine, snapshot),
      };
      return runProcedure<Observed, State, Action>(
        session,
        {
          kind: 'adoption',
          title: 'Adoption',
          command: rollback ? COMMANDS.rollback : COMMANDS.continue,
          question: rollback ? `Return the cluster to ${nameOf(record)}?` : null,
          stateSchema: null,
          observe: () => clock.wait(OBSERVE_MS).then(() => observe(context)),
          plan: (facts) =>
            rollback ? planRollback(context, facts) : planAdoption(context, facts, owner.name),
          next: rollback ? nextOfRollback : nextOfAdoption,
          act: (action) => carryOut(context, action),
        },
        options,
      );
    }),
  );
}

export async function observe({ cluster }: Pick<Context, 'cluster'>): Promise<Observed> {
  const { machine } = cluster;
  const snapshot = await cluster.read();
  const { adoption, machines } = snapshot.registry;
  const { former } = machine.cluster;
  if (adoption === undefined || former === undefined)
    throw new Error('etcd has no record of the adoption; run tenurectl init --adopt again');
  const asked = machines
    .filter(({ witness }) => !witness)
    .map(async ({ name, address }) => {
      const answer = await askMachine(machine, address, ADOPTION, {});
      return { name, report: answer.known ? answer.value : null };
    });
  return {
    ...{ snapshot, adoption, product: former.product, sharedKeys: former.shared_keys },
    machines: await Promise.all(asked),
    paused: isPaused(snapshot.view),
  };
}

/** The machines that must join before the switch. */
export async function missingMachines(
  former: FormerDaemon,
  { registry: { machines }, voters }: Snapshot,
): Promise<string[]> {
  const names = (await former.cluster()).members.map(({ name }) => name);
  const missing = names.filter((name) => !machines.some((one) => one.name === name));
  // The former store may well have survived the loss of a machine.
  const needsWitness = voters.length > 0 && machines.length + missing.length === 2;
  return needsWitness ? [...missing, 'a witness (with --witness in place of --adopt)'] : missing;
}

async function planAdoption(
  { former }: Context,
  facts: Observed,
  owner: string,
): Promise<Plan<State>> {
  if (facts.adoption.phase !== 'joining') return { state: {}, lines: [], problems: [] };
  const missing = await missingMachines(former, facts.snapshot);
  const problems = new Set([
    ...missing.map(
      (name) => `${name} has not joined; tenurectl join-token create prints the command`,
    ),
    ...clusterObstacles(await survey(former.former, owner)),
    ...(missing.length === 0 ? unreadiness(facts) : []),
  ]);
  return { state: {}, lines: ['All members have joined.'], problems: [...problems] };
}
