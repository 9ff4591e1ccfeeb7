/** Faults on loopback, in the modes and with the settings that the rows on machines do not have. */
import { type Node, query, waitFor } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { figure, isPatroni, type Row } from '../rows.ts';
import { leaseEnd } from './lease-end.ts';
import type { LabFault, LabOutage } from './outage.ts';
import {
  FROZEN,
  KILLED,
  logBetween,
  measureOutage,
  POSTMASTER_KILLED,
  ROWS_BEFORE,
  SWITCHOVER,
  wallAt,
} from './outage.ts';
import { startPgbench } from './pgbench.ts';
import type { DaemonTurn, LoopbackOptions, Site } from './site.ts';
import { STEP_MS, spread, startOnLoopback, untilRow } from './site.ts';

interface Scenario extends LabFault, Pick<LoopbackOptions, 'mode' | 'dcs'> {
  /** With the daemon's lowest settings. */
  readonly lowest?: boolean;
  /** Runs before the writer starts. It may return a function that gives the round's details. */
  prepare?(site: Site): Promise<(() => Record<string, number>) | undefined>;
}

async function play(turn: DaemonTurn, scenario: Scenario) {
  const { mode, pooled = false } = scenario;
  const dcs = { ...scenario.dcs, ...(scenario.lowest && turn.subject.lowest) };
  const site = await startOnLoopback(turn, { ...(mode && { mode }), dcs, pgbouncer: pooled });
  const details = await scenario.prepare?.(site);
  const outage = await measureOutage(site, scenario, async (writer) => {
    // The start has left Patroni at the beginning of its cycle.
    if (isPatroni(turn.subject)) await spread(turn);
    await writer.acknowledges(ROWS_BEFORE, STEP_MS);
  });
  return { site, outage, details: details?.() };
}

function outageRow(id: string, title: string, goal: number, scenario: Scenario): Row<DaemonTurn> {
  return {
    figures: { [id]: figure(title, 's', goal) },
    mayLoseRows: scenario.mode === undefined,
    measure: async (turn) => {
      const { outage, details } = await play(turn, scenario);
      return outage.outcome(id, details);
    },
  };
}

/** No checkpoint comes before the crash, and a synchronous standby has replayed everything. */
const MUCH_WAL: Scenario = {
  ...POSTMASTER_KILLED,
  mode: 'synchronous',
  dcs: { postgresql: { parameters: { max_wal_size: '4GB', checkpoint_timeout: '1h' } } },
  prepare: async ({ primary }) => {
    await query(
      { port: primary.postgresPort, statementMs: STEP_MS },
      "CHECKPOINT; CREATE TABLE much AS SELECT i::bigint, repeat('x', 400) FROM generate_series(1, 850000) i",
    );
    const sql =
      "SELECT FROM pg_stat_replication WHERE sync_state <> 'async' AND replay_lsn = pg_current_wal_lsn()";
    await untilRow(primary, 'a synchronous standby that has everything', sql);
    // The nodes share one disk: whichever starts first would write the others' pages too (syncfs).
    await run(['sync'], { deadlineMs: STEP_MS });
    return undefined;
  },
};

const death: Row<DaemonTurn> = {
  figures: {
    death: figure('node death at ttl 30, after last renewal + ttl', 's', { median: 0.5, max: 0.9 }),
    return: figure('killed node started again, until it streams', 's', 1.2),
  },
  mayLoseRows: true,
  measure: async (turn) => {
    let leaseEndsAt = Number.NaN;
    const { site, outage } = await play(turn, {
      inject: async ({ cluster, primary }) => {
        const key = await cluster.etcd.get(`/service/${cluster.scope}/leader`);
        await primary.killEverything();
        leaseEndsAt = await leaseEnd(cluster.etcd.member(0).url, String(key?.lease));
      },
    });
    const back = await comeBack(site, outage);
    return {
      ...outage.outcome('death'),
      values: { death: (outage.gap.to - leaseEndsAt) / 1000, return: back.seconds },
      logs: { death: { ...outage.log, leaseEnd: wallAt(leaseEndsAt) }, return: back.log },
    };
  },
};

const returnRewound: Row<DaemonTurn> = {
  figures: { 'return-rewound': figure('killed node with unreplicated writes, until it streams') },
  measure: async (turn) => {
    const inject = ({ primary }: Site): Promise<void> => writeAloneAndDie(primary);
    const { site, outage } = await play(turn, { inject, lowest: true });
    const { seconds, log } = await comeBack(site, outage);
    return { values: { 'return-rewound': seconds }, logs: { 'return-rewound': log } };
  },
};

/** One light writer seldom leaves a dead leader with more than its standbys have. */
async function writeAloneAndDie(primary: Node): Promise<void> {
  const walsenders = await primary.query<{ pid: number }>('SELECT pid FROM pg_stat_replication');
  for (const { pid } of walsenders) process.kill(pid, 'SIGSTOP');
  await primary.query('CREATE TABLE written_alone ()');
  await primary.killEverything();
}

/** From the start of the killed node's daemon until its PostgreSQL streams, as the leader sees it. */
async function comeBack({ lab, cluster, primary: old }: Site, { leader }: LabOutage) {
  // One connection, because logins would take time from what is measured.
  const client = await leader.connect();
  lab.onClose(() => client.end());
  const sql = "SELECT FROM pg_stat_replication WHERE application_name = $1 AND state = 'streaming'";
  const streams = async (): Promise<boolean> =>
    (await client.query(sql, [old.name])).rowCount !== 0;
  const from = performance.now();
  await old.start();
  await waitFor(`${old.name} to stream from ${leader.name}`, STEP_MS, streams);
  const to = performance.now();
  return { seconds: (to - from) / 1000, log: logBetween(cluster.nodes, { old, leader }, from, to) };
}

export const LOOPBACK_FAULTS: readonly Row<DaemonTurn>[] = [
  outageRow('switchover', 'switchover, idle', 0.15, SWITCHOVER),
  outageRow('switchover-load', 'switchover under `pgbench -c 32`', 0.6, {
    ...SWITCHOVER,
    prepare: (site) => startPgbench(site, site.cluster.haproxy.ports.primary),
  }),
  {
    ...outageRow('switchover-pooler', 'switchover under `pgbench -c 32` through PgBouncer', 0.5, {
      ...SWITCHOVER,
      pooled: true,
      prepare: (site) => startPgbench(site, site.cluster.pgbouncer.port),
    }),
    // An aborted client is rare.
    rounds: (requested) => 4 * requested,
  },
  outageRow('sigterm', "SIGTERM of the leader's daemon", 0.35, {
    inject: ({ primary }) => primary.stop(STEP_MS),
  }),
  outageRow('postmaster', 'kill -9 of the postmaster, daemon alive', 0.5, POSTMASTER_KILLED),
  outageRow('crash-replay', 'kill -9 of the postmaster, 400 MB of WAL to replay', 0.6, MUCH_WAL),
  death,
  outageRow('death-lowest', 'node death at the lowest settings', 3.9, { ...KILLED, lowest: true }),
  returnRewound,
  outageRow('takeover-killed', 'node killed, quorum mode', 0.5, { ...KILLED, mode: 'takeover' }),
  outageRow('takeover-frozen', 'node frozen, quorum mode', 12, { ...FROZEN, mode: 'takeover' }),
];
