/**
 * A new cluster on machines for each round. A reused cluster would remember which etcd member failed
 * last, and its leader would be on another machine.
 */
import { type Lab, type Node, waitFor } from '../../../test/support/lab/index.ts';
import { Machines, type MachinesOptions } from '../../../test/support/lab/machines.ts';
import { createReportTable } from '../../../test/support/lab/readers.ts';
import { waitForVoters } from '../../lib/takeover.ts';
import { type DaemonUnderTest, hasQuorumMode, isPatroni } from '../daemons.ts';
import { routedPrimary, wakingPatroni } from '../stage.ts';

/** For each step of a round. It exceeds `ttl`, so that a failover by lease expiry is still measured. */
export const STEP_MS = 60_000;

/** The table that the readers on the standbys query. */
export const REPORT = 'report';

export interface SiteOptions extends Pick<MachinesOptions, 'layout' | 'dcs'> {
  /** Default: e3, which no fault stops. */
  readonly etcdLeader?: string;
  /** Additions to the configuration files, by node. */
  readonly config?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  readonly env?: Readonly<Record<string, string>>;
  /** The standbys that /sync must name before the round starts. Default: all. */
  readonly voters?: readonly string[];
}

export interface Site {
  readonly lab: Lab;
  readonly machines: Machines;
  /** Always n1, which shares its machine with the first etcd member in `etcd3.hosts`. */
  readonly primary: Node;
  readonly standbys: readonly Node[];
}

export async function startSite(
  lab: Lab,
  daemon: DaemonUnderTest,
  { etcdLeader = 'e3', config = {}, voters, dcs, ...options }: SiteOptions = {},
): Promise<Site> {
  const machines = await Machines.create(lab, {
    ...options,
    daemon: daemon.command,
    dcs: { ...dcs, ...(!hasQuorumMode(daemon) && { synchronous_mode: true }) },
    config: { postgresql: { basebackup: [{ checkpoint: 'fast' }] } },
    haproxyOptions: { httpchk: isPatroni(daemon) },
  });
  const { cluster } = machines;
  await cluster.etcd.moveLeader(etcdLeader);
  for (const node of cluster.nodes) node.configure(config[node.name] ?? {});
  const primary = cluster.node('n1');
  const standbys = cluster.others(primary.name);

  const start = async (): Promise<void> => {
    await primary.start();
    await cluster.waitForPrimary({ deadlineMs: STEP_MS });
    // Before the clones, because a delayed standby would not replay it.
    await waitFor('the report table', STEP_MS, async () => {
      await createReportTable(primary, REPORT);
      return true;
    });
    await Promise.all(standbys.map((node) => node.start()));
    const leader = await routedPrimary(cluster, STEP_MS, voters?.length);
    if (leader !== primary) throw new Error(`${leader.name} replaced n1 before the fault`);
    await waitForVoters(cluster, STEP_MS, hasQuorumMode(daemon) ? 'quorum' : 'synchronous', voters);
  };
  await (isPatroni(daemon) ? wakingPatroni(cluster, start()) : start());
  return { lab, machines, primary, standbys };
}
