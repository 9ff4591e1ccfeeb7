/** What operators do, as the manual describes it. An upgrade, a restore and a rotation stay open for the next steps. */
import { eventually, psql } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { checkCluster, checkRestore, markMoment } from './checks.ts';
import type { Operator } from './operator.ts';
import {
  COMMANDS,
  NEW_VERSION,
  OLD_VERSION,
  RESTORE,
  ROTATION,
  type Scene,
  UPGRADE,
} from './scene.ts';
import type { Operation, OperationKind } from './schedule.ts';
import { install, join } from './setup.ts';

export type Perform = (scene: Scene, operator: Operator, machine: Machine) => Promise<void>;

type Open = keyof typeof COMMANDS;

const NOTHING_OPEN = /\bno (major )?(upgrade|restore|rotation)/i;
const BACKUP_RUNS = /(backup|verification) .*(is running|runs)/;

export async function finish(
  scene: Scene,
  operator: Operator,
  ids: readonly Open[] = [UPGRADE, RESTORE, ROTATION],
): Promise<void> {
  for (const id of ids.filter((one) => scene.intended.has(one))) {
    const args = `${COMMANDS[id]} --finish --force`;
    // A machine that was removed during the rotation has the new credentials.
    const refusal = /before the removal; run/;
    while (refusal.test(await operator.ctl(args, { done: NOTHING_OPEN, refusal }))) {
      await operator.ctl('rotate --force');
      await checkCluster(scene, operator);
    }
    scene.intended.delete(id);
  }
}

async function expectEverywhere(scene: Scene, sql: string, wanted: string): Promise<void> {
  for (const machine of scene.members) {
    const found = await scene.sql(sql, machine);
    if (found !== wanted)
      scene.report.violation(`${sql} gives ${found} on ${machine.name}, not ${wanted}`);
  }
}

const VERSION = `SELECT current_setting('server_version_num')::int / 10000`;

const setting: Perform = async (scene, operator, on) => {
  const value = `${Number.parseInt(await scene.sql('SHOW work_mem'), 10) + 1}MB`;
  await operator.ctl(`edit-config --force -p work_mem=${value}`, { on });
  await checkCluster(scene, operator);
  await expectEverywhere(scene, 'SHOW work_mem', value);
};

/** Raises and lowers a limit in turn, because the order of the members differs. */
const restart: Perform = async (scene, operator, on) => {
  const value = (await scene.sql('SHOW max_connections')) === '100' ? '120' : '100';
  await operator.ctl(`edit-config --force -p max_connections=${value}`, { on });
  await operator.ctl('restart --rolling --force', { on });
  await checkCluster(scene, operator);
  await expectEverywhere(scene, 'SHOW max_connections', value);
};

const switchover: Perform = async (scene, operator, on) => {
  await operator.ctl('switchover --force', { on });
  await checkCluster(scene, operator);
};

const drain: Perform = async (scene, operator, machine) => {
  scene.intended.add('failover.drained');
  scene.drained = machine.name;
  await operator.ctl(`drain ${machine.name} --force`);
  await scene.takeAway(machine);
  await machine.shutDown();
  scene.cues.dispatchEvent(new Event('off'));
  await scene.fault?.over;
  await machine.powerOn();
  scene.away.delete(machine.name);
  await operator.ctl(`undrain ${machine.name} --force`);
  scene.intended.delete('failover.drained');
  scene.drained = undefined;
  await checkCluster(scene, operator);
};

const replace: Perform = async (scene, operator, lost) => {
  await scene.takeAway(lost);
  await lost.cutPower();
  const machine = await scene.machines.bootNew(lost.name);
  await install(machine);
  await operator.ctl(`member remove ${lost.name} --force`, {
    early: /leader|primary/,
    done: /no (machine|member)/,
  });
  await join(scene, operator, machine);
  await checkCluster(scene, operator);
};

const rotate: Perform = async (scene, operator, on) => {
  if (scene.intended.has(ROTATION)) await finish(scene, operator, [ROTATION]);
  else {
    scene.intended.add(ROTATION);
    await operator.ctl('rotate --force', { on });
  }
  await checkCluster(scene, operator);
};

const importDatabase: Perform = async (scene, operator, on) => {
  const method = on === scene.member('primary') ? 'dump' : 'logical';
  const args = `import postgresql://postgres@${scene.outside.address}:5432/legacy --method ${method} --force`;
  await operator.ctl(args, {
    on,
    cleanup: `${args} --cleanup`,
    done: /not empty|not currently accepting/,
  });
  await checkCluster(scene, operator);
  const digest = `\\c legacy\nSELECT md5(string_agg(items::text, ',' ORDER BY id)) FROM items`;
  await psql(scene.outside, 'ALTER DATABASE legacy ALLOW_CONNECTIONS true');
  const slots = await psql(scene.outside, 'SELECT slot_name FROM pg_replication_slots');
  if (slots !== '') scene.report.violation(`the import left the slot ${slots} in its source`);
  // After a kill past the cut-over, no cleanup could reach the publication while the source was closed.
  await operator.ctl(`${args} --cleanup`);
  const left = await psql(scene.outside, '\\c legacy\nSELECT pubname FROM pg_publication');
  if (left !== '') scene.report.violation(`the cleanup left the publication ${left} in the source`);
  await expectEverywhere(scene, digest, await psql(scene.outside, digest));
  await scene.sql('DROP DATABASE legacy WITH (FORCE)');
};

const isUpgraded = async (scene: Scene): Promise<boolean> =>
  (await scene.sql(VERSION)) === `${NEW_VERSION}`;

/** On the newest version there is only the switchover that follows an update. */
const upgrade: Perform = async (scene, operator, on) => {
  if (await isUpgraded(scene)) return await switchover(scene, operator, on);
  const before = await markMoment(scene);
  scene.intended.add(UPGRADE);
  await operator.ctl(`upgrade --to ${NEW_VERSION} --abandon-logical-slots --force`, {
    on,
    early: BACKUP_RUNS,
  });
  await checkCluster(scene, operator);
  await expectEverywhere(scene, VERSION, `${NEW_VERSION}`);
  await checkRestore(scene, operator, before);
};

const MISTAKE = `SELECT to_regclass('mistake') IS NOT NULL`;

const restore: Perform = async (scene, operator, on) => {
  await scene.sql('DROP TABLE IF EXISTS mistake');
  const { time } = await markMoment(scene);
  await scene.sql('CREATE TABLE mistake ()');
  scene.intended.add(RESTORE);
  await operator.ctl(`${COMMANDS[RESTORE]} --time '${time}' --force`, { on });
  await checkCluster(scene, operator);
  scene.undone = scene.clients.ledger.givenUp;
  await expectEverywhere(scene, MISTAKE, 'f');
};

const rollback: Perform = async (scene, operator, on) => {
  const id = scene.intended.has(UPGRADE) ? UPGRADE : RESTORE;
  await operator.ctl(`${COMMANDS[id]} --rollback --force`, { on });
  if (id === RESTORE) scene.clients.ledger.expectAgain(scene.undone);
  await checkCluster(scene, operator);
  if (id === RESTORE) await expectEverywhere(scene, MISTAKE, 't');
  else await expectEverywhere(scene, VERSION, `${OLD_VERSION}`);
  await finish(scene, operator, [id]);
};

/** Two machines are lost, and return after the recovery. */
const recover: Perform = async (scene, operator, survivor) => {
  const lost = scene.members.filter((one) => one !== survivor);
  for (const machine of lost) await scene.takeAway(machine);
  await Promise.all(lost.map((one) => one.cutPower()));
  await operator.ctl('recover --force', { early: /primary/, done: /has a quorum/ });
  // The manual says to keep them off until they can reach the recovered cluster.
  await scene.fault?.over;
  for (const machine of lost) {
    await machine.powerOn();
    await eventually(machine, 'cat /etc/tenure/removed', /recovered/);
    await operator.ctl('leave --force', { on: machine });
    await join(scene, operator, machine);
  }
  await checkCluster(scene, operator);
};

export const PERFORM: Readonly<Record<OperationKind, Perform>> = {
  setting,
  restart,
  switchover,
  drain,
  replace,
  rotate,
  import: importDatabase,
  upgrade,
  rollback,
  restore,
  recover,
};

/** Brings about what an operation presupposes, before any fault. */
export async function prepare(
  scene: Scene,
  operator: Operator,
  { kind, on }: Operation,
): Promise<void> {
  if (kind !== 'upgrade' && kind !== 'restore' && kind !== 'rollback') return;
  const open = ([UPGRADE, RESTORE] as const).find((id) => scene.intended.has(id));
  if (kind === 'rollback' && open) {
    // The machine that kept the former data may have been replaced since.
    const { code } = await operator.type(
      scene.member(on),
      `sudo tenurectl ${COMMANDS[open]} --rollback --dry-run`,
    );
    if (code === 0) return;
  }
  await finish(scene, operator, [UPGRADE, RESTORE]);
  if (kind === 'rollback')
    await ((await isUpgraded(scene)) ? restore : upgrade)(scene, operator, scene.member(on));
}
