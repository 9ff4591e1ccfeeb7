/** A cluster without clients, behind HAProxy's health checks. One window gives all figures. */
import { type Cluster, type Node, pause } from '../../../test/support/lab/index.ts';
import { growth, requestsReceived } from '../etcd-metrics.ts';
import { CALM_MS, daemonProcesses, PARTS, rssWithGuard } from '../idle.ts';
import type { SiteMeasurement } from '../measurement.ts';
import { usage } from '../proc.ts';
import { startSite } from './site.ts';

export function idleBehindChecks(seconds: number): SiteMeasurement {
  return {
    rows: ['machines-idle-cpu', 'machines-idle-memory', 'machines-etcd-requests'],
    besidePatroni: true,
    once: true,
    run: async (lab, { daemon }) => {
      const { machines, primary } = await startSite(lab, daemon);
      const { cluster } = machines;
      await pause(CALM_MS);

      const requestsBefore = await requestsToAllMembers(cluster);
      const cpuBefore = cpuSeconds(primary);
      const from = performance.now();
      let rss = 0;
      for (let part = 0; part < PARTS; part += 1) {
        await pause((seconds * 1000) / PARTS);
        rss = Math.max(rss, ...cluster.nodes.map(rssWithGuard));
      }
      const elapsed = (performance.now() - from) / 1000;
      const cpu = cpuSeconds(primary) - cpuBefore;
      const requests = growth(requestsBefore, await requestsToAllMembers(cluster));
      if ((await cluster.leader()) !== primary.name) throw new Error('the idle leader changed');

      const nodeMinutes = (cluster.nodes.length * elapsed) / 60;
      const rates = [...requests].map(([method, count]) => [method, count / nodeMinutes] as const);
      return {
        samples: {
          'machines-idle-cpu': { value: (cpu / elapsed) * 100 },
          'machines-idle-memory': { value: rss },
          'machines-etcd-requests': {
            value: rates.reduce((sum, [, rate]) => sum + rate, 0),
            details: Object.fromEntries(rates),
          },
        },
      };
    },
  };
}

function cpuSeconds(node: Node): number {
  return daemonProcesses(node).reduce((sum, { pid }) => sum + usage(pid).cpuSeconds, 0);
}

async function requestsToAllMembers({ etcd }: Cluster): Promise<ReadonlyMap<string, number>> {
  const total = new Map<string, number>();
  for (const url of etcd.urls) {
    for (const [method, count] of await requestsReceived(url)) {
      total.set(method, (total.get(method) ?? 0) + count);
    }
  }
  return total;
}
