/** A cluster that nobody asks for anything: no clients, no health checks. */
import { type Node, type ProcessId, pause } from '../../test/support/lab/index.ts';
import { guards } from '../chaos/faults.ts';
import { growth, requestsReceived } from './etcd-metrics.ts';
import type { Measurement, Outcome } from './measurement.ts';
import { ChildCounter, memory, usage } from './proc.ts';
import type { Stage } from './stage.ts';

/** For what a change leaves to be done, ms: more than one loop_wait. */
export const CALM_MS = 12_000;
/** Memory is read after each of so many parts of a round: whether it grows is seen in a long one. */
export const PARTS = 12;

export function idleFor(seconds: number): Measurement {
  return {
    rows: ['idle-cpu', 'idle-memory', 'idle-children', 'etcd-requests'],
    settings: 'default',
    round: (stage) => idle(stage, seconds),
  };
}

/** Standbys are measured too, because they are the ones that watch the leader. */
export function idleWithTakeover(seconds: number): Measurement {
  return {
    rows: ['takeover-memory'],
    settings: 'takeover',
    round: async (stage) => {
      await stage.ready();
      stage.freezeChecks();
      await pause(CALM_MS);
      let value = 0;
      for (let part = 0; part < PARTS; part += 1) {
        await pause((seconds * 1000) / PARTS);
        value = Math.max(value, ...stage.cluster.nodes.map(rssWithGuard));
      }
      return { samples: { 'takeover-memory': { value } } };
    },
  };
}

export function daemonProcesses(node: Node): readonly ProcessId[] {
  if (node.daemon === undefined) throw new Error(`the daemon of ${node.name} does not run`);
  return [node.daemon, ...guards(node)];
}

export function rssWithGuard(node: Node): number {
  return daemonProcesses(node).reduce((sum, { pid }) => sum + memory(pid).rss, 0);
}

async function idle(stage: Stage, seconds: number): Promise<Outcome> {
  const { cluster } = stage;
  const primary = await stage.settled();
  stage.freezeChecks();
  await pause(CALM_MS);
  const { pid } = primary.daemon ?? {};
  if (pid === undefined) throw new Error(`the daemon of ${primary.name} does not run`);
  const etcd = cluster.etcd.member(0).url;
  const requestsBefore = await requestsReceived(etcd);
  const children = new ChildCounter(pid);
  const from = performance.now();
  const cpuBefore = usage(pid).cpuSeconds;
  const course = [memory(pid)];
  for (let part = 0; part < PARTS; part += 1) {
    await pause((seconds * 1000) / PARTS);
    course.push(memory(pid));
  }
  const cpu = usage(pid).cpuSeconds - cpuBefore;
  const elapsed = (performance.now() - from) / 1000;
  const ended = children.stop();
  const requests = growth(requestsBefore, await requestsReceived(etcd));
  const perMinute = (count: number): number => (count * 60) / elapsed;
  const perNode = (count: number): number => perMinute(count) / cluster.nodes.length;
  const { pss } = memory(pid);
  const highest = Math.max(...course.map(({ rss }) => rss));
  const total = [...requests.values()].reduce((sum, value) => sum + value, 0);
  const methods = [...requests].map(([method, count]) => [method, perNode(count)] as const);
  return {
    samples: {
      'idle-cpu': { value: (cpu / elapsed) * 100 },
      'idle-memory': { value: highest, details: { pss }, course },
      'idle-children': { value: perMinute(ended) },
      'etcd-requests': { value: perNode(total), details: Object.fromEntries(methods) },
    },
  };
}
