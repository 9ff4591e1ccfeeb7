/** What a cluster without clients uses. CPU time and memory are those of a daemon with its guard. */
import { type Node, pause } from '../../../test/support/lab/index.ts';
import { guards } from '../../chaos/faults.ts';
import { metricsAt, requestsBetween } from '../etcd-metrics.ts';
import { countChildren, memory, sum, usage } from '../proc.ts';
import { type Figure, figure, once, type Row } from '../rows.ts';
import { type DaemonTurn, type Site, startOnLoopback, startOnMachines } from './site.ts';

/** More than one loop_wait, for the work that follows the start. */
const CALM_MS = 12_000;
const MEMORY_READINGS = 12;

const pidsOf = (node: Node): number[] =>
  [node.daemon, ...guards(node)].map((id) => Number(id?.pid));
const rssOf = (node: Node): number => sum(pidsOf(node).map((pid) => memory(pid).rss));
const cpuOf = (node: Node): number => sum(pidsOf(node).map((pid) => usage(pid).cpuSeconds));

async function measureIdle({ cluster, primary }: Site, seconds: number) {
  await pause(CALM_MS);
  const metrics = (): Promise<string[]> => Promise.all(cluster.etcd.urls.map(metricsAt));
  const before = { metrics: await metrics(), cpu: cpuOf(primary), at: performance.now() };
  const children = countChildren(Number(primary.daemon?.pid));
  let rss = 0;
  for (let reading = 0; reading < MEMORY_READINGS; reading += 1) {
    await pause((seconds * 1000) / MEMORY_READINGS);
    rss = Math.max(rss, ...cluster.nodes.map(rssOf));
  }
  const minutes = (performance.now() - before.at) / 60_000;
  const cpu = (100 * (cpuOf(primary) - before.cpu)) / (60 * minutes);
  const rates = [...requestsBetween(before.metrics, await metrics())].map(
    ([method, count]) => [method, count / cluster.nodes.length / minutes] as const,
  );
  if ((await cluster.leader()) !== primary.name) throw new Error('the idle leader changed');
  const requests = sum(rates.map(([, rate]) => rate));
  return { cpu, rss, requests, children: children() / minutes, rates };
}

type Quantity = 'cpu' | 'rss' | 'requests' | 'children';

function idleRow(
  start: (turn: DaemonTurn) => Promise<Site>,
  lines: readonly (readonly [id: string, Quantity, Figure])[],
): Row<DaemonTurn> {
  return {
    figures: Object.fromEntries(lines.map(([id, , one]) => [id, one])),
    measure: async (turn) => {
      const used = await measureIdle(await start(turn), turn.options.idle);
      const values = Object.fromEntries(lines.map(([id, quantity]) => [id, used[quantity]]));
      return { values, details: Object.fromEntries(used.rates) };
    },
  };
}

function withoutChecks(site: Site): Site {
  site.cluster.haproxy.process.signal('SIGSTOP');
  return site;
}

const plain = (turn: DaemonTurn) => startOnLoopback(turn).then(withoutChecks);
const takeover = (turn: DaemonTurn) =>
  startOnLoopback(turn, { mode: 'takeover' }).then(withoutChecks);

export const IDLE_ON_LOOPBACK: readonly Row<DaemonTurn>[] = [
  idleRow(plain, [
    ['idle-cpu', 'cpu', figure('idle without health checks: CPU of the leader', '%', 0.8)],
    ['idle-memory', 'rss', figure('… RSS of the largest member', 'MB', 100)],
    ['idle-children', 'children', figure("… the leader's child processes", '1/min')],
    ['etcd-requests', 'requests', figure('… requests to etcd per node', '1/min', 20)],
  ]),
  idleRow(takeover, [
    ['takeover-memory', 'rss', figure('idle with takeover: RSS of the largest member', 'MB', 98)],
  ]),
];

export const idleOnMachines: Row<DaemonTurn> = {
  ...idleRow(startOnMachines, [
    ['machines-idle-cpu', 'cpu', figure('idle: CPU of the leader', '%', { timesPatroni: 2 })],
    ['machines-idle-memory', 'rss', figure('… RSS of the largest member', 'MB', 103)],
    ['machines-etcd-requests', 'requests', figure('… requests to etcd per node', '1/min', 25)],
  ]),
  rounds: once,
};
