/** What must hold after each step, and for a restored backup. */
import { decodeLocalCopy } from '../../../src/ha/failovers/codec.ts';
import { asRoot } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { waitFor, within } from '../../../test/support/lab/index.ts';
import { TABLE } from '../rows.ts';
import { ROWS } from './clients.ts';
import type { Operator } from './operator.ts';
import type { Scene } from './scene.ts';
import { install } from './setup.ts';
import { checkSubscriber } from './subscriber.ts';

/** After a clean `doctor`, the proxies have this long to follow. */
const ROUTES_MS = 20_000;
/** Each daemon's copy of the failover history, which needs neither a login nor etcd's quorum. */
const HISTORY = asRoot('cat /var/lib/postgresql/*.tenure/failovers.json');
const HISTORY_MS = 20_000;
const DIGEST = `SELECT count(*) || ' rows, ' || md5(string_agg(key, ',' ORDER BY key)) FROM (${ROWS}) keys`;

export async function checkCluster(scene: Scene, operator: Operator): Promise<void> {
  const { clients, report } = scene;
  scene.cues.dispatchEvent(new Event('check'));
  await scene.fault?.over;
  await operator.restoreHealth();
  if (!(await checkFailovers(scene))) report.violation('no member has a failover history');
  await scene.distributeCa();
  const routes = (): Promise<unknown> =>
    Promise.all(scene.members.map((one) => clients.checkRoutes(one)));
  await waitFor('the routes', ROUTES_MS, routes, 2000).catch((error: Error) =>
    report.violation(`doctor is clean, but the run ${error.message}`),
  );
  await checkLists(scene);
  const readAt = performance.now();
  const rows = await waitFor(
    'the rows',
    ROUTES_MS,
    () => clients.query(scene.member('primary'), 5000, ROWS),
    1000,
  );
  for (const violation of clients.ledger.check(new Set(rows), readAt)) report.violation(violation);
  await checkSubscriber(scene, rows);
}

/** @returns whether any of the machines had a history */
async function readFailovers(scene: Scene, machines: readonly Machine[]): Promise<boolean> {
  // A machine may be off, or its disk stalled.
  const outcomes = await Promise.all(machines.map((one) => within(HISTORY_MS, one.type(HISTORY))));
  const copies = outcomes
    .flatMap((outcome) => outcome?.output.split('\n') ?? [])
    .flatMap((line) => decodeLocalCopy(line) ?? []);
  for (const { stored } of copies) scene.failovers.add(stored.records);
  return copies.length > 0;
}

/** No takeover or failover without a fault. @returns whether a history could be read */
export async function checkFailovers(scene: Scene): Promise<boolean> {
  const wasRead = await readFailovers(scene, scene.machines.all);
  for (const judged of scene.failovers.judge()) scene.report.failover(judged);
  return wasRead;
}

/** Reads the history between the checks too, because an upgrade begins a new one. @returns a function that ends this */
export function watchFailovers(scene: Scene): () => void {
  const timer = setInterval(() => void readFailovers(scene, [scene.member('primary')]), HISTORY_MS);
  return () => clearInterval(timer);
}

async function checkLists(scene: Scene): Promise<void> {
  const { clients, report } = scene;
  if (clients.ledger.expectsLoss) return clients.lists.forget();
  const { violations } = await clients.lists.judge((sql) =>
    waitFor('the lists', ROUTES_MS, () => clients.rows(scene.member('primary'), 5000, sql), 1000),
  );
  for (const violation of violations) report.violation(violation);
}

/** A standby can differ from its primary without any client noticing, until it is promoted. */
export async function compareMembers(scene: Scene, operator: Operator): Promise<void> {
  const { code, output } = await operator.type(scene.member('primary'), 'sudo tenurectl scan');
  if (code === 0) scene.report.say(output);
  else scene.report.violation(`the members are not sound and equal copies: ${output}`);
}

export interface Moment {
  readonly time: string;
  readonly digest: string;
}

/** The lock keeps the writers from committing between the two queries. */
export async function markMoment(scene: Scene): Promise<Moment> {
  const output = await scene.sql(
    `BEGIN; LOCK ${TABLE} IN SHARE MODE; SELECT clock_timestamp(); ${DIGEST}; COMMIT`,
  );
  const [time = '', digest = ''] = output.split('\n');
  return { time, digest };
}

/** Restores "A copy of earlier data" on a new machine, and compares its rows. */
export async function checkRestore(
  scene: Scene,
  operator: Operator,
  { time, digest }: Moment,
): Promise<void> {
  const { machines, report } = scene;
  const machine = await machines.bootNew('db5');
  await install(machine);
  const { code, output } = await operator.type(
    machine,
    `sudo tenurectl init --restore-from /mnt/backups --scope copy --time '${time}' --force`,
  );
  const found = code === 0 ? await scene.sql(DIGEST, machine) : output;
  if (found === digest) report.say(`the backup restores ${digest}`);
  else report.violation(`the backup should restore ${digest}, but gave: ${found}`);
  await report.saveJournal(machine);
  await machines.discard(machine.name);
}

/** The archive needs a commit after the target. */
export async function checkNewestBackup(scene: Scene, operator: Operator): Promise<void> {
  const moment = await markMoment(scene);
  const file = await scene.sql(
    'CREATE TABLE after_target (); SELECT pg_walfile_name(pg_switch_wal())',
  );
  const isArchived = async (): Promise<boolean> =>
    (await scene.outside.run(`sudo find /mnt/backups -name '${file}-*' -mmin -2`)) !== '';
  await waitFor(`${file} in the archive`, 60_000, isArchived, 1000);
  await checkRestore(scene, operator, moment);
}
