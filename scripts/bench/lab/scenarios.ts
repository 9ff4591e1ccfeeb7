/** The states and faults of the rows on machines that take more than a few lines. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { identify, type Node, pause, signalProcess } from '../../../test/support/lab/index.ts';
import { blockReplay } from '../../../test/support/lab/readers.ts';
import type { Turn } from '../rows.ts';
import type { LabFault } from './outage.ts';
import { type DaemonTurn, type MachineOptions, type MachineSite, untilRow } from './site.ts';

/** Longer than any round, so that no query ends by itself during an outage. */
export const QUERY_MS = 600_000;

/** The default fault is a power loss of the primary's machine. */
export interface Scenario extends Partial<LabFault<MachineSite>> {
  site?(turn: DaemonTurn): MachineOptions;
  /** Brings the cluster into the state before the fault. The writer is already running. */
  prepare?(site: MachineSite, turn: Turn): Promise<unknown>;
  /** The least time from the end of `prepare` to the fault. */
  readonly leadTimeMs?: number;
}

export const cutPrimary = (site: MachineSite): Promise<void> =>
  site.machines.cutPower(site.primary);

async function processOf(node: Node, sql: string) {
  const [row] = await node.query<{ pid: number }>(sql);
  const id = row && identify(row.pid);
  if (id === undefined) throw new Error(`${node.name} has no process for: ${sql}`);
  return id;
}

/** The standby that is behind in replay. It alternates, because names break ties in an election. */
const behind = ({ round }: Turn): string => (round % 2 === 1 ? 'n2' : 'n3');

export const replayBlocked: Scenario = {
  prepare: ({ lab, cluster, primary }, turn) =>
    blockReplay(lab, primary, cluster.node(behind(turn)), QUERY_MS),
};

/** The startup process runs for 1 ms in 200, as on a slow disk, while the primary writes about 50 MB of WAL. */
export const replayLagging: Scenario = {
  prepare: async ({ lab, cluster, primary }, turn) => {
    const standby = cluster.node(behind(turn));
    const sql = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'";
    const startup = await processOf(standby, sql);
    const throttle = async (): Promise<void> => {
      while (signalProcess(startup, 'SIGSTOP')) {
        await pause(200);
        signalProcess(startup, 'SIGCONT');
        await pause(1);
      }
    };
    const throttled = throttle();
    lab.onClose(async () => {
      signalProcess(startup, 'SIGKILL');
      await throttled;
    });
    await primary.query(
      "CREATE TABLE bulk AS SELECT repeat('x', 200) FROM generate_series(1, 200000)",
    );
    const lags = 'SELECT WHERE pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() > 20 * 2 ^ 20';
    await untilRow(standby, 'replay to lag', lags);
  },
};

export const replayPaused: Scenario = {
  prepare: ({ cluster }, turn) => cluster.node(behind(turn)).query('SELECT pg_wal_replay_pause()'),
};

export const replayDelayed: Scenario = {
  site: (turn) => ({
    config: {
      [behind(turn)]: { postgresql: { recovery_conf: { recovery_min_apply_delay: '1h' } } },
    },
    voters: ['n2', 'n3'].filter((name) => name !== behind(turn)),
  }),
  prepare: ({ cluster }, turn) => {
    const delayed = "SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'";
    return untilRow(cluster.node(behind(turn)), 'replay to be delayed', delayed);
  },
};

/** If n3 is not a voter, commits wait while n2 is held, and that time is part of the outage. */
export const nofailoverAhead: Scenario = {
  site: () => ({ config: { n3: { tags: { nofailover: true } } }, voters: ['n2'] }),
  inject: async (site) => {
    const walsender = "SELECT pid FROM pg_stat_replication WHERE application_name = 'n2'";
    signalProcess(await processOf(site.primary, walsender), 'SIGSTOP');
    await pause(300);
    await cutPrimary(site);
  },
};

/** On both standbys, so that the winner has the setting whichever it is. */
export const alterSystem: Scenario = {
  prepare: async ({ standbys }) => {
    for (const standby of standbys) {
      await standby.query("ALTER SYSTEM SET synchronous_standby_names = ''");
      await standby.query('SELECT pg_reload_conf()');
    }
  },
};

const [inA, inB] = [{ tags: { zone: 'a' } }, { tags: { zone: 'b' } }];

/** etcd survives the loss of a zone only with a member in a third one. */
export const zoneLost: Scenario = {
  site: () => ({
    layout: [['n1', 'e1'], ['n2'], ['n3', 'e2'], ['n4'], ['e3']],
    dcs: { tenure: { synchronous_cross_zone: true } },
    config: { n1: inA, n2: inA, n3: inB, n4: inB },
    voters: ['n3', 'n4'],
  }),
  inject: ({ machines, cluster, primary }) => machines.cutPower(primary, cluster.node('n2')),
};

/** The daemons' pgbackrest delays each archive-get by 1.5 s, once the file `slow` exists. */
export const slowRepository: Scenario = {
  site: ({ lab }) => {
    const script = `#!/bin/sh
case " $* " in *' archive-get '*) [ ! -e '${lab.folder}/slow' ] || sleep 1.5 ;; esac
PATH='${process.env.PATH}' exec pgbackrest "$@"
`;
    writeFileSync(join(lab.path('bin'), 'pgbackrest'), script, { mode: 0o755 });
    // No scheduled job, which would compete with the takeover for the processors.
    const schedule = { full: 0, incremental: 0, verify: 0 };
    const own = { tenure: { backup: { repository: lab.path('repository'), schedule } } };
    const env = { PATH: `${lab.path('bin')}:${process.env.PATH}` };
    return { config: { n1: own, n2: own, n3: own }, env };
  },
  prepare: async ({ lab, primary }) => {
    await primary.query('SELECT pg_switch_wal()');
    await untilRow(primary, 'the archive', 'SELECT FROM pg_stat_archiver WHERE archived_count > 0');
    writeFileSync(join(lab.folder, 'slow'), '');
  },
};
