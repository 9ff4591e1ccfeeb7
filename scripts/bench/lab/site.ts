/**
 * A new cluster for each round. A reused cluster would remember which etcd member failed last, and its leader would
 * be on another machine. Patroni gets HAProxy's httpchk.cfg, and other daemons haproxy.cfg.
 */
import { Cluster, type Lab, type Node, pause, waitFor } from '../../../test/support/lab/index.ts';
import { type MachinesOptions, NamespaceMachines } from '../../../test/support/lab/machines.ts';
import { createReportTable } from '../../../test/support/lab/readers.ts';
import { sampleSettings } from '../../../test/support/lab/sample.ts';
import { waitForVoters } from '../../lib/takeover.ts';
import type { LabTurn } from '../rounds.ts';
import { isPatroni, type Turn } from '../rows.ts';
import { type Daemon, hasQuorumMode, type Timing } from './daemons.ts';

/** For each step of a round. */
export const STEP_MS = 150_000;
/** What both daemons have without any settings. */
export const DEFAULT: Timing = { ttl: 30, loop_wait: 10, retry_timeout: 10 };
/** The table that the readers on the standbys query. */
export const REPORT = 'report';

export type DaemonTurn = LabTurn<Daemon>;
type Settings = Readonly<Record<string, unknown>>;

export interface Site {
  readonly lab: Lab;
  readonly cluster: Cluster;
  readonly primary: Node;
}

export interface LoopbackOptions {
  /** Default: asynchronous replication. */
  readonly mode?: 'takeover' | 'synchronous';
  readonly dcs?: Settings;
  readonly config?: Settings;
  readonly pgbouncer?: boolean;
}

/** Starts etcd and HAProxy, but no daemon. */
export function createOnLoopback(
  { lab, subject }: DaemonTurn,
  { mode, dcs, ...options }: LoopbackOptions = {},
): Promise<Cluster> {
  const quorum = mode === 'takeover' && hasQuorumMode(subject);
  const takeover = { synchronous_mode: 'quorum', tenure: sampleSettings().tenure };
  return Cluster.create(lab, {
    ...options,
    daemon: subject.command,
    dcs: { ...DEFAULT, ...(quorum ? takeover : mode && { synchronous_mode: true }), ...dcs },
    haproxyOptions: { httpchk: isPatroni(subject) },
  });
}

export async function startOnLoopback(turn: DaemonTurn, options?: LoopbackOptions): Promise<Site> {
  const cluster = await createOnLoopback(turn, options);
  return wakingPatroni(turn, cluster, options?.dcs?.ttl, async () => {
    await cluster.startDaemons();
    const primary = await routedPrimary(cluster);
    const quorum = options?.mode === 'takeover' && hasQuorumMode(turn.subject);
    if (options?.mode) await waitForVoters(cluster, STEP_MS, quorum ? 'quorum' : 'synchronous');
    return { lab: turn.lab, cluster, primary };
  });
}

export interface MachineOptions
  extends Pick<MachinesOptions, 'layout' | 'dcs' | 'env' | 'ownDisks'> {
  /** Default: e3, which no fault stops. */
  readonly etcdLeader?: string;
  /** Additions to the configuration files, by node. */
  readonly config?: Readonly<Record<string, Settings>>;
  /** The standbys that /sync must name before the round starts. Default: all. */
  readonly voters?: readonly string[];
}

/** The primary is always n1, which shares its machine with the first etcd member in `etcd3.hosts`. */
export interface MachineSite extends Site {
  readonly machines: NamespaceMachines;
  readonly standbys: readonly Node[];
}

/** With the settings of config.example.yaml. */
export async function startOnMachines(
  turn: DaemonTurn,
  { etcdLeader = 'e3', config = {}, voters, dcs, ...options }: MachineOptions = {},
): Promise<MachineSite> {
  const { lab, subject } = turn;
  const quorum = hasQuorumMode(subject);
  const machines = await NamespaceMachines.create(lab, {
    ...options,
    daemon: subject.command,
    dcs: { ...dcs, ...(!quorum && { synchronous_mode: true }) },
    config: { postgresql: { basebackup: [{ checkpoint: 'fast' }] } },
    haproxyOptions: { httpchk: isPatroni(subject) },
  });
  const { cluster } = machines;
  await cluster.etcd.moveLeader(etcdLeader);
  for (const node of cluster.nodes) node.configure(config[node.name] ?? {});
  const [primary, standbys] = [cluster.node('n1'), cluster.others('n1')];
  return wakingPatroni(turn, cluster, DEFAULT.ttl, async () => {
    await primary.start();
    await cluster.waitForPrimary({ deadlineMs: STEP_MS });
    // Before the clones, because a delayed standby would not replay it.
    await waitFor('a table', STEP_MS, () => createReportTable(primary, REPORT).then(() => true));
    await Promise.all(standbys.map((node) => node.start()));
    const leader = await routedPrimary(cluster, voters?.length);
    if (leader !== primary) throw new Error(`${leader.name} replaced n1 before the fault`);
    await waitForVoters(cluster, STEP_MS, quorum ? 'quorum' : 'synchronous', voters);
    return { lab, cluster, machines, primary, standbys };
  });
}

/** A request that changes nothing, but makes the daemon read from etcd and start an HA cycle. */
export function wake(node: Node, ttl: unknown = DEFAULT.ttl): Promise<unknown> {
  return node.rest('/config', { method: 'PATCH', body: { ttl } });
}

/** Patroni would need several HA cycles of 10 s to add a node. */
function wakingPatroni<T>(turn: Turn, cluster: Cluster, ttl: unknown, start: () => Promise<T>) {
  if (!isPatroni(turn.subject)) return start();
  const timer = setInterval(() => {
    for (const node of cluster.nodes) wake(node, ttl).catch(() => undefined);
  }, 300);
  return start().finally(() => clearInterval(timer));
}

/** Waits until one node leads, the others stream, and HAProxy routes to the leader and to `replicas` others. */
async function routedPrimary(cluster: Cluster, replicas = cluster.nodes.length - 1): Promise<Node> {
  const primary = await cluster.healthy(STEP_MS);
  await waitFor('HAProxy to see the cluster as it is', STEP_MS, async (seen) => {
    const primaries = await cluster.haproxy.up('primary');
    const others = await cluster.haproxy.up('replicas');
    seen(`primary ${primaries.join()}; replicas ${others.join()}`);
    return primaries.join() === primary.name && others.length >= replicas;
  });
  return primary;
}

/** Spreads the rounds' faults evenly over a period on which the outage depends. Default: the HA cycle. */
export function spread(
  { round, rounds }: Turn,
  periodMs = DEFAULT.loop_wait * 1000,
): Promise<void> {
  return pause((periodMs * (round - 0.5)) / rounds);
}

/** Waits until a query returns a row. */
export async function untilRow(node: Node, what: string, sql: string): Promise<void> {
  await waitFor(`${what} on ${node.name}`, STEP_MS, async () => (await node.query(sql)).length > 0);
}
