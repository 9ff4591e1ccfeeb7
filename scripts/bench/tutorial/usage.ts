/** What the cluster uses without a fault: when it is idle, and under pgbench. */
import { availableParallelism } from 'node:os';
import { psql } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { pause } from '../../../test/support/lab/index.ts';
import { requestsBetween } from '../etcd-metrics.ts';
import { parseMemory, parseStat, sum } from '../proc.ts';
import { figure, isPatroni, once, type Row, type Subject } from '../rows.ts';
import { type Settled, withPgbench } from './cluster.ts';

/** Covers the checks that follow the start of Tenure's daemons. */
const WARM_MS = 25_000;
const COUNTED_SECONDS = 15;

/** The daemon's unit also holds PostgreSQL. */
const unitsOf = (subject: Subject): readonly [daemon: string, service?: string] =>
  isPatroni(subject) ? ['patroni'] : ['tenure@main', 'tenure-machine'];

const mainProcess = (unit: string): string => `/proc/$(sudo systemctl show -P MainPID ${unit})`;

export const idle: Row<Settled> = {
  figures: {
    idle: figure("idle: CPU on the primary's machine", '%', { timesPatroni: 1 }),
    'idle-daemon': figure('… the daemon', '%'),
    'idle-postgres': figure('… PostgreSQL and the guard', '%'),
    'idle-haproxy': figure('… HAProxy', '%'),
    'idle-etcd': figure('… etcd', '%'),
    'idle-service': figure('… `tenure-machine`', '%'),
    rss: figure('RSS of the daemon and `tenure-machine`', 'MB'),
    'rss-service': figure('… `tenure-machine`', 'MB'),
    pss: figure('… both, with shared pages counted once (PSS)', 'MB'),
    requests: figure('etcd requests per machine', '1/min', 25),
  },
  rounds: once,
  measure: async ({ machines, primary, subject, options }) => {
    const counted = performance.now();
    const before = await Promise.all(machines.all.map(etcdMetrics));
    const cpu = await measureCpu(primary, subject, options.idle);
    const machineMinutes = (machines.all.length * (performance.now() - counted)) / 60_000;
    const requests = requestsBetween(before, await Promise.all(machines.all.map(etcdMetrics)));
    const memoryOf = async (unit = '') =>
      parseMemory(await primary.run(`sudo cat ${mainProcess(unit)}/smaps_rollup`));
    const memory = await Promise.all(unitsOf(subject).map(memoryOf));
    const values = {
      idle: cpu.unit + cpu.haproxy + cpu.etcd + (cpu.service ?? 0),
      'idle-daemon': cpu.daemon,
      'idle-postgres': cpu.unit - cpu.daemon,
      'idle-haproxy': cpu.haproxy,
      'idle-etcd': cpu.etcd,
      'idle-service': cpu.service,
      rss: sum(memory.map(({ rss }) => rss)),
      'rss-service': memory[1]?.rss,
      pss: sum(memory.map(({ pss }) => pss)),
      requests: sum(requests.values()) / machineMinutes,
    };
    return { values, details: Object.fromEntries(requests) };
  },
};

export const throughput: Row<Settled> = {
  figures: {
    throughput: figure("pgbench's transactions", '1/s', { timesPatroni: 0.97 }),
    overhead: figure('… CPU of all daemons and etcd members meanwhile', '%'),
    'throughput-half': figure('… the transactions on half of the processors', '1/s', {
      timesPatroni: 0.97,
    }),
  },
  // The daemons differ by less than two turns of one do.
  rounds: (requested) => 2 * requested - 1,
  measure: async (cluster) => {
    const { machines, primary, subject } = cluster;
    // Every round then writes the same share of full pages.
    await psql(primary, 'CHECKPOINT');
    return withPgbench(cluster, async () => {
      await pause(WARM_MS);
      const cpu = await Promise.all(
        machines.all.map((one) => measureCpu(one, subject, COUNTED_SECONDS)),
      );
      const rate = await recentRate(primary);
      const overhead = sum(cpu.map(({ daemon, etcd, service = 0 }) => daemon + etcd + service));
      const half = await rateOnHalf(cluster);
      return { values: { throughput: rate, overhead, 'throughput-half': half } };
    });
  },
};

async function recentRate(primary: Machine): Promise<number> {
  const sql = `SELECT count(*) FROM pgbench_history WHERE mtime > now() - interval '${COUNTED_SECONDS} s'`;
  return Number(await psql(primary, sql)) / COUNTED_SECONDS;
}

/** On a slower host, the daemons' fixed work takes a larger share. */
async function rateOnHalf({ machines, primary }: Settled): Promise<number> {
  const use = (count: number) => Promise.all(machines.all.map((one) => one.useProcessors(count)));
  const processors = availableParallelism();
  await use(Math.ceil(processors / 2));
  try {
    await pause(COUNTED_SECONDS * 1000);
    return await recentRate(primary);
  } finally {
    await use(processors);
  }
}

/** In percent of a core. */
async function measureCpu(machine: Machine, subject: Subject, seconds: number) {
  const percent = async (command: string, cpuSeconds: (output: string) => number) => {
    const before = cpuSeconds(await machine.run(command));
    const from = performance.now();
    await pause(seconds * 1000);
    const used = cpuSeconds(await machine.run(command)) - before;
    return (used / (performance.now() - from)) * 100_000;
  };
  const ofUnit = (name: string): Promise<number> =>
    percent(
      `cat /sys/fs/cgroup$(sudo systemctl show -P ControlGroup ${name})/cpu.stat`,
      (output) => Number(/^usage_usec (\d+)/.exec(output)?.[1]) / 1e6,
    );
  const [daemonUnit, serviceUnit] = unitsOf(subject);
  const [daemon, unit, haproxy, etcd, service] = await Promise.all([
    percent(`cat ${mainProcess(daemonUnit)}/stat`, (output) => parseStat(output).cpuSeconds),
    ofUnit(daemonUnit),
    ofUnit('tenure-haproxy'),
    ofUnit('tenure-etcd'),
    serviceUnit === undefined ? undefined : ofUnit(serviceUnit),
  ]);
  return { daemon, unit, haproxy, etcd, service };
}

function etcdMetrics(machine: Machine): Promise<string> {
  return machine.run(
    `cd /etc/tenure/tls && sudo curl -fsS --cacert ca.crt --cert machine.crt --key machine.key https://${machine.address}:2379/metrics`,
  );
}
