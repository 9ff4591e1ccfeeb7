/** One fault of a lab cluster under a steady writer, with the daemons' logs for --phases. */
import { readFileSync } from 'node:fs';
import { isAlive, type Node, SteadyWriter, waitFor } from '../../../test/support/lab/index.ts';
import { lostRows, type Outage, timeOutage } from '../outage.ts';
import { parseLog, type RoundLog } from '../phases.ts';
import type { Outcome } from '../rows.ts';
import { type Site, STEP_MS } from './site.ts';

export const ROWS_BEFORE = 100;
const ROWS_AFTER = 50;

export interface LabFault<S extends Site = Site> {
  inject(site: S): Promise<unknown>;
  /** Writes may resume on the same node. `inject` must then resolve only once they have stopped. */
  readonly mayStay?: boolean;
  /** The writer goes through PgBouncer. */
  readonly pooled?: boolean;
}

export const SWITCHOVER: LabFault = { inject: ({ primary }) => primary.switchOver(STEP_MS) };
export const KILLED: LabFault = { inject: ({ primary }) => primary.killEverything() };
/** The kernel still accepts connections, so the standbys wait for `hang_timeout`. */
export const FROZEN: LabFault = { inject: async ({ primary }) => primary.freeze() };
export const POSTMASTER_KILLED: LabFault = {
  inject: async ({ primary }) => {
    primary.killPostmaster();
    // Its backends go on committing until they notice.
    const orphans = primary.postgresProcesses();
    await waitFor('the end of the backends', STEP_MS, () => !orphans.some(isAlive));
  },
  mayStay: true,
};

export interface LabOutage extends Outage {
  readonly leader: Node;
  readonly log: RoundLog;
  /** With the outage as the figure `id`. */
  outcome(id: string, details?: Outcome['details']): Outcome;
}

/** @param prepare runs beside the writer, directly before the fault */
export async function measureOutage<S extends Site>(
  site: S,
  { inject, mayStay = false, pooled = false }: LabFault<S>,
  prepare: (writer: SteadyWriter) => Promise<unknown>,
): Promise<LabOutage> {
  const { lab, cluster, primary } = site;
  const port = pooled ? cluster.pgbouncer.port : cluster.haproxy.ports.primary;
  const writer = await SteadyWriter.start({ port, pooled });
  lab.onClose(() => writer.stop());
  await prepare(writer);
  if (writer.acknowledged.some(({ server }) => server !== primary.postgresPort))
    throw new Error('the primary changed before the fault');
  const outage = await timeOutage(writer, {
    inject: () => inject(site),
    rowsAfter: ROWS_AFTER,
    counts: ({ server }) => mayStay || server !== primary.postgresPort,
  });
  const server = writer.acknowledged.at(-1)?.server;
  const leader = cluster.nodes.find((node) => node.postgresPort === server) ?? primary;
  const lost = (await lostRows(writer, leader)).length;
  const log = {
    ...logBetween(cluster.nodes, { old: primary, leader }, outage.faultAt, outage.gap.to),
    gapFrom: wallAt(outage.gap.from),
  };
  const counts = { acknowledged: writer.acknowledged.length, failed: writer.unknown.length };
  return {
    ...outage,
    leader,
    log,
    outcome: (id, details) => ({
      values: { [id]: outage.seconds },
      lost,
      details: { ...counts, ...details },
      logs: { [id]: log },
    }),
  };
}

/** The wall clock at an instant of performance.now(). */
export const wallAt = (instant: number): number => performance.timeOrigin + instant;

/** Reads the nodes' logs, which are removed with the lab. */
export function logBetween(
  nodes: readonly Node[],
  { old, leader }: { readonly old?: Node; readonly leader: Node },
  from: number,
  to: number,
): RoundLog {
  return {
    faultAt: wallAt(from),
    gapFrom: null,
    gapTo: wallAt(to),
    lines: nodes.map((node) => ({
      who: node === old ? 'old leader' : node === leader ? 'new leader' : 'other',
      lines: parseLog(readFileSync(node.log, 'utf8')),
    })),
  };
}
