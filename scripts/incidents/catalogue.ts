/** The incidents, and what the first message about each must say. judge.ts has the rules that hold for all of them. */
import { chmod, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { Verdict } from '../../src/protocol/health.ts';
import { PORTS, succeeded, type TestMachine } from '../../test/machines/site.ts';
import { damageControlFile, damagePage, type Server } from '../../test/support/lab/damage.ts';
import { query } from '../../test/support/lab/index.ts';
import { run } from '../../test/support/lab/run.ts';
import { type Roles, type Scene, TABLES } from './scene.ts';

/** Undoes a fault. It also runs after a remedy that has failed, and must then do no harm. */
export type Heal = () => Promise<unknown>;

type Writes = Pick<Verdict, 'writes' | 'copies'>;

export interface Fault {
  /** The machines that the first message must name. */
  readonly names: readonly (keyof Roles)[];
  /** The words in which its title, or a line `Cause` or `Also`, must name the cause. */
  readonly cause: RegExp;
  /** Default: they work, and are acknowledged with two copies. */
  readonly writes?: Writes;
  /**
   * `commands`: typing those of the message must end the fault. `hand`: the remedy is work that no command can do, such as
   * mending a cable, and the heal stands for it. `itself`: Tenure repairs it.
   */
  readonly endedBy: 'commands' | 'hand' | 'itself';
  /** Data are lost already, so a remedy that replaces them is right. */
  readonly needsDeletion?: true;
  /** A warning that stays for a day by design, in place of an all-clear. The run silences it. */
  readonly leaves?: string;
}

export interface Incident {
  /** Absent: it is planned maintenance, which must send nothing. */
  readonly fault?: Fault;
  readonly needsOwnDisks?: true;
  plant(roles: Roles, scene: Scene): Promise<Heal>;
}

const NOTHING: Heal = async () => undefined;
const ONE_COPY: Writes = { writes: 'work', copies: 1 };
const DAEMON = 'bin/tenure';
const NO_ANSWER =
  /not available|not answer|unreachable|cannot reach|no answer|refuse connections|lease/;

async function powerOff(machine: TestMachine, { off }: Scene): Promise<Heal> {
  off.add(machine);
  await machine.powerOff();
  return async () => off.delete(machine) && (await machine.powerOn());
}

async function stop(program: string, ...machines: readonly TestMachine[]): Promise<Heal> {
  await Promise.all(machines.map((one) => one.stop(program)));
  return () => Promise.all(machines.map((one) => one.runs(program) || one.start(program)));
}

async function onNetwork({ site }: Scene, fault: Promise<void>): Promise<Heal> {
  await fault;
  return () => site.network.mend();
}

async function sql(machine: TestMachine, statement: string, undo: string): Promise<Heal> {
  await machine.values(statement);
  return () => machine.values(undo);
}

const dataDir = ({ layout }: TestMachine): string => join(layout.databases, 'shop');

async function damage(machine: TestMachine, primary: TestMachine): Promise<Heal> {
  const serverOf = (one: TestMachine): Server => ({
    dataDir: dataDir(one),
    query: (text, values) => query(one.login(PORTS.postgres), text, values),
  });
  await damagePage(serverOf(machine), TABLES.idle, { primary: serverOf(primary) });
  const read = machine.values(`SELECT count(*) FROM ${TABLES.idle}`);
  if (await read.then(Boolean, () => false)) throw new Error('the damaged page was read');
  return NOTHING;
}

async function fillDisk({ layout }: TestMachine, leftMegabytes: number): Promise<Heal> {
  const file = join(layout.databases, '../export.dump');
  const { bavail, bsize } = await statfs(layout.databases);
  await run(['fallocate', '-l', String(bavail * bsize - leftMegabytes * 1024 ** 2), file]);
  return () => rm(file, { force: true });
}

async function maintain(machine: TestMachine, ...args: readonly string[]): Promise<Heal> {
  succeeded(await machine.ctl(...args, '--force'));
  return NOTHING;
}

export const CATALOGUE: Readonly<Record<string, Incident>> = {
  'dead-primary': {
    fault: { names: ['primary'], cause: NO_ANSWER, endedBy: 'hand' },
    plant: ({ primary }, scene) => powerOff(primary, scene),
  },
  'dead-standby': {
    fault: { names: ['standby'], cause: NO_ANSWER, endedBy: 'hand' },
    plant: ({ standby }, scene) => powerOff(standby, scene),
  },
  'stopped-standbys': {
    fault: {
      names: ['standby', 'other'],
      cause: /tenure@main is not running/,
      writes: ONE_COPY,
      endedBy: 'commands',
    },
    plant: ({ standby, other }) => stop(DAEMON, standby, other),
  },
  'etcd-member': {
    fault: { names: ['standby'], cause: /tenure-etcd is not running/, endedBy: 'commands' },
    plant: ({ standby }) => stop('tenure-etcd', standby),
  },
  'etcd-quorum': {
    fault: {
      names: ['standby', 'other'],
      cause: /tenure-etcd is not running/,
      endedBy: 'commands',
    },
    plant: ({ standby, other }) => stop('tenure-etcd', standby, other),
  },
  haproxy: {
    fault: { names: ['standby'], cause: /tenure-haproxy is not running/, endedBy: 'commands' },
    plant: ({ standby }) => stop('haproxy', standby),
  },
  pgbouncer: {
    fault: { names: ['primary'], cause: /tenure-pgbouncer is not running/, endedBy: 'commands' },
    plant: ({ primary }) => stop('tenure-pgbouncer', primary),
  },
  'disk-filling': {
    fault: { names: ['primary'], cause: /% full.*files outside PostgreSQL/, endedBy: 'hand' },
    plant: ({ primary }) => fillDisk(primary, 120),
  },
  'archive-failing': {
    fault: { names: ['primary'], cause: /cannot archive.*Permission denied/, endedBy: 'hand' },
    async plant({ primary }, { site }) {
      const archive = join(site.lab.path('backups'), 'archive');
      await run(['chmod', '-R', 'a-w', archive]);
      await primary.values('SELECT pg_switch_wal()');
      return () => run(['chmod', '-R', 'u+w', archive]);
    },
  },
  'replication-password': {
    fault: { names: ['primary'], cause: /password/, writes: ONE_COPY, endedBy: 'commands' },
    async plant({ primary }) {
      const [role] = await primary.values(
        'SELECT quote_ident(rolname) FROM pg_roles WHERE rolreplication AND NOT rolsuper',
      );
      await primary.values(`ALTER ROLE ${role} PASSWORD 'changed'`);
      await primary.values('SELECT pg_terminate_backend(pid) FROM pg_stat_replication');
      return () => primary.run('rotate', '--passwords', '--force');
    },
  },
  'paused-replay': {
    fault: { names: ['standby'], cause: /paused/, endedBy: 'commands' },
    plant: ({ standby }) =>
      sql(standby, 'SELECT pg_wal_replay_pause()', 'SELECT pg_wal_replay_resume()'),
  },
  'lock-queue': {
    fault: {
      names: ['primary'],
      cause: /lock.*idle in|idle in.*lock/i,
      writes: { writes: 'wait', copies: 2 },
      endedBy: 'commands',
    },
    async plant({ primary }) {
      const idle = await primary.connect(PORTS.postgres);
      const migration = await primary.connect(PORTS.postgres);
      await idle.query(`BEGIN; SELECT count(*) FROM ${TABLES.written}`);
      const alter = `ALTER TABLE ${TABLES.written} ADD COLUMN IF NOT EXISTS note text`;
      void migration.query(alter).catch(() => undefined);
      return () => Promise.all([idle.end(), migration.end()]);
    },
  },
  switchover: {
    plant: ({ primary, standby }) => maintain(primary, 'switchover', '--candidate', standby.name),
  },
  'rolling-restart': { plant: ({ primary }) => maintain(primary, 'restart', '--rolling') },

  'damaged-standby': {
    fault: { names: ['standby'], cause: /damaged/, endedBy: 'itself', leaves: 'data.repaired' },
    plant: ({ primary, standby }) => damage(standby, primary),
  },
  'damaged-primary': {
    fault: { names: ['primary'], cause: /damaged/, endedBy: 'itself', leaves: 'data.repaired' },
    plant: ({ primary }) => damage(primary, primary),
  },
  'damaged-control-file': {
    fault: { names: ['standby'], cause: /pg_control/, endedBy: 'commands', needsDeletion: true },
    async plant({ primary, standby }, scene) {
      const powerOn = await powerOff(standby, scene);
      await damageControlFile(dataDir(standby));
      await powerOn();
      return () => primary.ctl('reinit', 'shop', standby.name, '--force', '--wait');
    },
  },

  'weak-commits': {
    fault: { names: [], cause: /synchronous_commit is off/, endedBy: 'commands' },
    plant: ({ primary }) =>
      sql(
        primary,
        'ALTER DATABASE template1 SET synchronous_commit = off',
        'ALTER DATABASE template1 RESET synchronous_commit',
      ),
  },
  'exposed-key': {
    fault: {
      names: ['standby'],
      cause: /readable|can read|could read/,
      endedBy: 'itself',
      leaves: 'files.secret-exposed',
    },
    async plant({ standby: { layout } }, { site }) {
      // A closed directory above the key would keep it safe.
      const { root, etc, tls } = layout;
      for (const folder of [site.lab.folder, root, join(etc, '..'), etc, tls])
        await chmod(folder, 0o755);
      await chmod(layout.caKey, 0o644);
      return NOTHING;
    },
  },

  'cut-off-primary': {
    fault: { names: ['primary'], cause: NO_ANSWER, endedBy: 'hand' },
    plant: ({ primary }, scene) => onNetwork(scene, scene.site.network.drop(primary.name, {})),
  },
  'cut-off-standby': {
    fault: { names: ['standby'], cause: NO_ANSWER, endedBy: 'hand' },
    plant: ({ standby }, scene) => onNetwork(scene, scene.site.network.drop(standby.name, {})),
  },
  'large-packets': {
    fault: { names: ['primary'], cause: /Only large packets are lost/, endedBy: 'hand' },
    async plant({ primary }, scene) {
      const dropped = scene.site.network.drop(primary.name, { largerThan: 1300 });
      const mend = await onNetwork(scene, dropped);
      // Every application makes a large commit sooner or later.
      const large = "SELECT pg_logical_emit_message(true, 'large', repeat('x', 3000))";
      void primary.values(large).catch(() => undefined);
      return mend;
    },
  },
  'broken-link': {
    fault: { names: ['primary', 'standby'], cause: /link between/, endedBy: 'hand' },
    plant: ({ primary, standby }, scene) =>
      onNetwork(scene, scene.site.network.separate(primary.name, standby.name)),
  },
  'blocked-rest-port': {
    fault: { names: ['primary'], cause: /daemon's port|REST/, endedBy: 'hand' },
    plant: ({ primary }, scene) =>
      onNetwork(scene, scene.site.network.blockPort(primary.name, PORTS.rest)),
  },
  'slow-primary-disk': {
    fault: { names: ['primary'], cause: /disk|flush/, endedBy: 'hand' },
    needsOwnDisks: true,
    plant: ({ primary }, { site }) => site.slowDisks(5, primary),
  },
};
