/** Slow and half-broken machines. The daemons' clusters run side by side, and have each fault in the same minute. */
import type pg from 'pg';
import { pause, waitFor, within } from '../../../test/support/lab/index.ts';
import { HAS_LIMITS, LIMITS_NEED } from '../../../test/support/lab/limits.ts';
import { hasNamespaces } from '../../../test/support/lab/network.ts';
import { disconnect } from '../../../test/support/lab/postgres.ts';
import { longestGap } from '../../../test/support/lab/writer.ts';
import { watchCopies } from '../../chaos/copies.ts';
import type { FaultName } from '../../chaos/faults.ts';
import type { Acknowledgement } from '../../chaos/history.ts';
import { CREATE_TABLE, TABLE, writeRows } from '../../chaos/rows.ts';
import { LONGEST_OUTAGE_MS } from '../../chaos/sickness.ts';
import { type Daemon, findDaemons } from '../lab/daemons.ts';
import type { SideBySide } from '../rounds.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import type { Target } from '../target.ts';
import { type SickCluster, withFault, withLostLink } from './clusters.ts';
import { faultTable } from './table.ts';

const EVERY_MS = 20;
/** The normal rate of commits is that of this time before the fault. */
const NORMAL_MS = 3000;
/** The limit for a cluster's start and for its recovery, so that one that fails does not hold up the other rows. */
const STEP_MS = 90_000;

type Turn = SideBySide<Daemon>;

function query(cluster: SickCluster, sql: string): Promise<pg.QueryResult> {
  return waitFor('an answer of the primary', STEP_MS, async () => {
    const client = await cluster.open();
    return client.query(sql).finally(() => disconnect(client));
  });
}

async function measure(id: string, turn: Turn, cluster: SickCluster): Promise<Outcome> {
  const { open, nodeOf, primary } = cluster;
  await query(cluster, CREATE_TABLE);
  await turn.untilAllAreReady();
  const writes: Acknowledgement[] = [];
  const client = { name: 'bench', open, everyMs: EVERY_MS };
  const writer = writeRows(client, nodeOf, (write) => writes.push(write));
  turn.lab.onClose(() => writer.stop());
  await waitFor('a commit', STEP_MS, () => writes.length > 0);
  const copies = primary && watchCopies(primary.name, primary.others);
  await pause(NORMAL_MS);
  if (primary && writes.some(({ node }) => node !== primary.name))
    throw new Error('the primary changed before the fault');

  const from = performance.now();
  const undo = await cluster.inject();
  await pause(turn.options.seconds * 1000);
  const to = performance.now();
  // An outage that lasts until the end of the fault counts up to that moment.
  const times = writes.map(({ at }) => at);
  const soleCopies = await copies?.(writes);
  await undo();
  await waitFor('commits after the fault', STEP_MS, () => (writes.at(-1)?.executedAt ?? 0) > to);
  await writer.stop();

  const rate = (start: number, end: number): number =>
    times.filter((at) => at > start && at <= end).length / (end - start);
  const { rows } = await query(cluster, `SELECT id::int FROM ${TABLE}`);
  const present = new Set(rows.map((row) => row.id));
  return {
    values: {
      [id]: longestGap(times, from, to).ms / 1000,
      [`${id}-commits`]: (100 * rate(from, to)) / rate(from - NORMAL_MS, from),
      [`${id}-sole-copies`]: soleCopies,
    },
    lost: writes.filter((write) => !present.has(write.id)).length,
    details: { primaries: new Set(writes.map(({ timeline }) => timeline)).size },
  };
}

function row(id: string, title: string, fault?: FaultName): Row<Turn> {
  return {
    figures: {
      [id]: figure(title, 's', LONGEST_OUTAGE_MS / 1000),
      [`${id}-commits`]: figure(`${title}: share of the normal commits`, '%'),
      [`${id}-sole-copies`]: figure(`${title}: commits only on the sick machine`, '', 0),
    },
    async measure(turn) {
      const cluster = await within(STEP_MS, fault ? withFault(turn, fault) : withLostLink(turn));
      if (cluster === undefined) throw new Error(`the cluster did not start in ${STEP_MS} ms`);
      return measure(id, turn, cluster);
    },
  };
}

export const target: Target<Turn> = {
  rows: [
    row('loss', "The primary's links lose 30 % of their packets", 'heavy packet loss'),
    row('large-packets', "The primary's links drop large packets", 'large packets dropped'),
    row('flapping', "The primary's links flap", 'flapping link'),
    row('slow-disk', "The primary's disk is very slow", 'slow disk'),
    row('slow-standbys', "Both standbys' disks are very slow", 'slow disks on the other machines'),
    row('starved', "The primary's machine has 5 % of a core", 'starved machine'),
    row('lost-link', "The client's machine loses its link to the primary"),
  ],
  async play(run, rows) {
    if (!HAS_LIMITS || !hasNamespaces())
      throw new Error(`this benchmark needs network namespaces, ${LIMITS_NEED}`);
    const daemons = await findDaemons(run.options.daemon);
    for (const one of rows) await run.repeatSideBySide(one, daemons);
  },
  table: faultTable,
};
