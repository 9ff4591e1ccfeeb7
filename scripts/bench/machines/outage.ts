/** One fault on the machines, under a steady writer through HAProxy and a reader on each standby. */
import {
  type Lab,
  type Node,
  pause,
  SteadyWriter,
  waitFor,
} from '../../../test/support/lab/index.ts';
import { Reader } from '../../../test/support/lab/readers.ts';
import { isPatroni } from '../daemons.ts';
import { missing, storyOf } from '../fault.ts';
import type { Outcome, Sample, SiteMeasurement, Turn } from '../measurement.ts';
import type { RowId } from '../rows.ts';
import { useFirstEtcdMember } from './first-etcd-member.ts';
import { REPORT, type Site, type SiteOptions, STEP_MS, startSite } from './site.ts';

const ROWS_BEFORE = 100;
const ROWS_AFTER = 50;
/** Longer than any round, so that no query ends by itself during an outage. */
export const QUERY_MS = 600_000;

export interface Scenario {
  readonly row: RowId;
  readonly site?: (lab: Lab, turn: Turn) => SiteOptions;
  /** Brings the cluster into the state before the fault. The writer is already running. */
  prepare?(site: Site, turn: Turn): Promise<void>;
  /** The least time from the end of `prepare` to the fault. */
  readonly leadTimeMs?: number;
  /** Default: the primary's machine loses power. */
  inject?(site: Site): Promise<unknown>;
  /** Writes may resume on the same node. `inject` must then resolve only once they have stopped. */
  readonly mayStay?: boolean;
}

export interface Outage extends Outcome {
  readonly sample: Sample;
}

export const cutPrimary = ({ machines, primary }: Site): Promise<void> =>
  machines.cutPower(primary);

export function outageMeasurement(scenario: Scenario): SiteMeasurement {
  return { rows: [scenario.row], run: (lab, turn) => measureOutage(lab, turn, scenario) };
}

/** Spreads the rounds' faults evenly over a period of the daemon on which the outage depends. */
export async function spreadOver(periodMs: number, { round, rounds }: Turn): Promise<void> {
  await pause((periodMs * (round - 0.5)) / rounds);
}

export async function measureOutage(lab: Lab, turn: Turn, scenario: Scenario): Promise<Outage> {
  const { row, inject = cutPrimary, mayStay = false } = scenario;
  const site = await startSite(lab, turn.daemon, scenario.site?.(lab, turn));
  const { primary, standbys } = site;
  const { cluster } = site.machines;
  const readers = standbys.map((node) => new Reader(lab, node, REPORT, QUERY_MS));
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary });
  lab.onClose(() => writer.stop());
  await Promise.all(readers.map((reader) => reader.reading(STEP_MS)));
  await scenario.prepare?.(site, turn);
  await Promise.all([writer.acknowledges(ROWS_BEFORE, STEP_MS), pause(scenario.leadTimeMs ?? 0)]);
  // Patroni picks its etcd member at random.
  const etcdMoves = isPatroni(turn.daemon) ? 0 : await useFirstEtcdMember(site.machines);

  const from = performance.now();
  if (writer.acknowledged.some(({ server }) => server !== primary.postgresPort)) {
    throw new Error('the primary changed before the fault');
  }
  await inject(site);
  const candidates = mayStay ? cluster.nodes : standbys;
  const leader = await resumedOn(writer, candidates, performance.now());
  const gap = writer.longestGap(from);
  await writer.stop();

  const lost = await missing(writer, leader);
  const details = { acknowledged: writer.acknowledged.length, etcdMoves };
  const sample = { value: gap.ms / 1000, lost: lost.length, details };
  return {
    sample,
    samples: { [row]: sample },
    stories: [storyOf(row, cluster, { primary, leader, from, gap })],
    ...(lost.length > 0 && {
      violation: `${lost.length} acknowledged rows are missing on ${leader.name}, starting with row ${lost[0]}`,
    }),
  };
}

/** Waits for a run of acknowledgements, so that a stall right after the first one counts too. */
function resumedOn(
  writer: SteadyWriter,
  candidates: readonly Node[],
  since: number,
): Promise<Node> {
  return waitFor('writes to resume', STEP_MS, (seen) => {
    const recent = writer.within(since);
    seen(`${recent.length} acknowledgements since the fault, last error: ${writer.lastError}`);
    return candidates.find(
      ({ postgresPort }) =>
        recent.filter(({ server }) => server === postgresPort).length >= ROWS_AFTER,
    );
  });
}
