/**
 * The primary loses power while one standby is behind in replay. Rounds alternate between n2 and n3,
 * because names break ties in an election.
 */
import {
  identify,
  type Lab,
  type Node,
  type ProcessId,
  pause,
  signalProcess,
  waitFor,
} from '../../../test/support/lab/index.ts';
import { blockReplay } from '../../../test/support/lab/readers.ts';
import type { Turn } from '../measurement.ts';
import { outageMeasurement, QUERY_MS } from './outage.ts';
import { type Site, STEP_MS } from './site.ts';

/** About 50 MB of WAL. */
const BULK_LOAD = "CREATE TABLE bulk AS SELECT repeat('x', 200) FROM generate_series(1, 200000)";
const LEAST_LAG_BYTES = 20 * 2 ** 20;
const THROTTLE = { runMs: 1, stopMs: 200 };

const behindName = ({ round }: Turn): string => (round % 2 === 1 ? 'n2' : 'n3');
const behind = (site: Site, turn: Turn): Node => site.machines.cluster.node(behindName(turn));

export const replayBlocked = outageMeasurement({
  row: 'replay-blocked',
  prepare: (site, turn) => blockReplay(site.lab, site.primary, behind(site, turn), QUERY_MS),
});

export const replayLagging = outageMeasurement({
  row: 'replay-lagging',
  prepare: async (site, turn) => {
    const standby = behind(site, turn);
    throttle(site.lab, await startupProcess(standby));
    await site.primary.query(BULK_LOAD);
    await until(
      standby,
      'replay to lag',
      `SELECT WHERE pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() > ${LEAST_LAG_BYTES}`,
    );
  },
});

export const replayPaused = outageMeasurement({
  row: 'replay-paused',
  prepare: async (site, turn) => {
    await behind(site, turn).query('SELECT pg_wal_replay_pause()');
  },
});

export const replayDelayed = outageMeasurement({
  row: 'replay-delayed',
  site: (_lab, turn) => ({
    config: {
      [behindName(turn)]: { postgresql: { recovery_conf: { recovery_min_apply_delay: '1h' } } },
    },
    voters: ['n2', 'n3'].filter((name) => name !== behindName(turn)),
  }),
  prepare: (site, turn) =>
    until(
      behind(site, turn),
      'replay to be delayed',
      "SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'",
    ),
});

async function until(node: Node, what: string, sql: string): Promise<void> {
  await waitFor(`${what} on ${node.name}`, STEP_MS, async () => (await node.query(sql)).length > 0);
}

async function startupProcess(standby: Node): Promise<ProcessId> {
  const sql = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'";
  const [row] = await standby.query<{ pid: number }>(sql);
  const id = row && identify(row.pid);
  if (id === undefined) throw new Error(`${standby.name} has no startup process`);
  return id;
}

/** Lets the process run for a fraction of the time, as on a slow disk, until it ends. */
function throttle(lab: Lab, id: ProcessId): void {
  const cycles = async (): Promise<void> => {
    while (signalProcess(id, 'SIGSTOP')) {
      await pause(THROTTLE.stopMs);
      signalProcess(id, 'SIGCONT');
      await pause(THROTTLE.runMs);
    }
  };
  const ended = cycles();
  lab.onClose(async () => {
    signalProcess(id, 'SIGKILL');
    await ended;
  });
}
