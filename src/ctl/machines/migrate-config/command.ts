/** `tenurectl migrate-config`. */

import { clock } from '../../../base/clock.ts';
import { dynamicFaults } from '../../../config/dynamic-validation.ts';
import type { ClusterView } from '../../../core/model/model.ts';
import { shell } from '../../../health/remedies.ts';
import type { Cluster } from '../../../machines/cluster.ts';
import { editedKeys, planMigration, type Unify } from '../../../machines/daemon/migration-plan.ts';
import { gatherSettings } from '../../../machines/daemon/own-settings.ts';
import { EDIT_SETTINGS } from '../../../machines/daemon/requests.ts';
import { askMachine } from '../../../machines/protocol.ts';
import { withChanges } from '../../../machines/secrets/secrets.ts';
import { openSecrets, updateSecrets } from '../../../machines/secrets/store.ts';
import { checkOn } from '../../../peers/config-checks.ts';
import { stateOf } from '../../../peers/member-status.ts';
import type { Plan } from '../../../procedures/procedure.ts';
import { runProcedure } from '../../../procedures/runner.ts';
import type { Session } from '../../../procedures/session.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { commandAuthor } from '../../config/author.ts';
import { checkMembers } from '../../config/rollout.ts';
import type { MigrateOptions } from '../arguments.ts';
import { withSession } from '../session.ts';
import { type Action, type DaemonFacts, type Facts, nextStep } from './next-step.ts';
import { migrationLines } from './plan-text.ts';

const ANSWER_MS = 30_000;

export async function migrateConfig(
  terminal: Terminal,
  cluster: Cluster,
  options: MigrateOptions,
): Promise<void> {
  const { machine } = cluster;
  if (machine.witness) throw new Error('run this on a database machine');
  const given = options.unify ?? [];
  const unify = given.map((text): Unify => {
    const [key = '', member] = text.split(/=(.*)/s);
    return { key: key.toLowerCase(), member };
  });
  const root = machine.layout.root === '/' ? [] : ['--root', machine.layout.root];
  await withSession(machine, terminal, (session) =>
    runProcedure<Facts, null, Action>(
      session,
      {
        kind: 'migrate-config',
        title: "Moving the machines' settings into the cluster",
        command: shell(
          'tenurectl',
          'migrate-config',
          ...given.flatMap((one) => ['--unify', one]),
          ...root,
        ),
        question: 'Continue?',
        stateSchema: null,
        keepsOtherRecord: true,
        observe: () => observe(session, cluster),
        plan: (facts) => plan(session, facts, unify),
        next: (facts) => nextStep(facts, unify),
        act: (action) => act(session, cluster, action),
      },
      options,
    ),
  );
}

async function observe(session: Session, cluster: Cluster): Promise<Facts> {
  const snapshot = await cluster.read();
  const { config } = snapshot.view;
  if (config.kind !== 'valid') throw new Error('the cluster has no valid dynamic configuration');
  const { machines, problems } = await gatherSettings(cluster.machine, snapshot);
  const daemons = new Map<string, DaemonFacts>();
  for (const { name } of machines) {
    const found = await observeDaemon(session, snapshot.view, name);
    if (typeof found === 'string') problems.push(`the daemon of ${name} ${found}`);
    else daemons.set(name, found);
  }
  for (const { name } of snapshot.view.members)
    if (!snapshot.registry.machines.some((one) => one.name === name))
      problems.push(`${name} was not set up by tenurectl init or join, so its file is unknown`);
  const { secrets } = await openSecrets(cluster.machine.layout, snapshot);
  return {
    config: config.values,
    revision: config.modRevision,
    secrets,
    machines,
    daemons,
    problems,
  };
}

async function observeDaemon(
  session: Session,
  view: ClusterView,
  name: string,
): Promise<DaemonFacts | string> {
  const member = view.members.find((one) => one.name === name);
  if (member === undefined) return 'does not run; start tenure@main there';
  const check = await checkOn(session.members, member, { before: {}, after: {} }, ANSWER_MS);
  if (typeof check === 'string') return `does not answer: ${check}`;
  const state = await stateOf(session, member);
  if (typeof state === 'string') return `does not answer: ${state}`;
  return {
    revision: state.tenure?.config_revision ?? 0,
    ownKeys: check.ownKeys ?? [],
    pendingRestart: state.pending_restart === true,
  };
}

async function plan(session: Session, facts: Facts, unify: readonly Unify[]): Promise<Plan<null>> {
  const migration = planMigration(facts, unify);
  const [before, after] = [facts.config, migration.config];
  const problems =
    facts.problems.length > 0
      ? facts.problems
      : [...migration.problems, ...dynamicFaults(before, after, [])];
  const edits = [...migration.edits.values()];
  if (problems.length === 0 && unify.length > 0) {
    const without = edits.flatMap(({ dropped }) => dropped);
    await checkMembers(session, await session.store.read(), { before, after, without }, true);
  }
  const summary = edits.some((edit) => editedKeys(edit).length > 0)
    ? `Each edited file is kept as main.yml.before-TIME, and its daemon reloads. ${unify.length > 0 ? 'Nothing restarts.' : "No member's settings change."}`
    : 'No file has anything to move.';
  return { state: null, lines: [...migrationLines(facts, migration, unify), summary], problems };
}

async function act({ store }: Session, cluster: Cluster, action: Action): Promise<void> {
  if (action.do === 'storeSecrets')
    await updateSecrets(cluster, (secrets) =>
      withChanges(secrets, action.secrets, clock.wall().getTime()),
    );
  // After a concurrent change, the next step plans anew.
  else if (action.do === 'storeConfig')
    await store.replaceConfig(action.config, action.revision, commandAuthor('migrate-config'));
  else {
    const entry = (await cluster.read()).registry.machines.find(({ name }) => name === action.name);
    if (entry === undefined) return;
    const answer = await askMachine(cluster.machine, entry.address, EDIT_SETTINGS, action.edit);
    if (!answer.known) throw new Error(`${entry.name}: ${answer.why}`);
  }
}
