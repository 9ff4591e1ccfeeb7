/** This machine's running services: whether each serves, and whether it runs the installed files. */
import { readFile, readlink, realpath } from 'node:fs/promises';
import { isReachable } from '../../base/net/accepts.ts';
import { bootId, type ProcessEntry, processArguments, readProcess } from '../../base/proc.ts';
import { isNewerThan, replacedFilesOf } from '../../base/replaced-files.ts';
import {
  type RunningService,
  type ServiceName,
  serviceSchema,
} from '../../protocol/machine-services.ts';
import type { Cluster } from '../cluster.ts';
import { haproxyProcesses } from '../haproxy/restart.ts';
import { runsPresentRules } from '../haproxy/socket.ts';
import { type Layout, localAddress } from '../layout.ts';
import { whyNotUpdated } from '../migrations/runner.ts';
import type { Machine } from '../settings.ts';
import { isListening } from '../system/own-address.ts';
import { daemonRecord, etcdProcesses, processesOf } from '../system/processes.ts';
import { findProgram } from '../system/programs.ts';
import { shipped } from '../system/services.ts';

/** Only for use in tenure-machine. */
export function processOf(layout: Layout, service: ServiceName): ProcessEntry | undefined {
  switch (service) {
    case 'machine':
      return readProcess(process.pid) ?? undefined;
    case 'etcd':
      return etcdProcesses(layout.etcd)[0];
    case 'haproxy':
      return haproxyProcesses(layout).worker;
    case 'haproxy-sessions':
      return haproxyProcesses(layout).former[0];
    case 'pgbouncer':
      return processesOf(layout, 'pgbouncer')[0];
    case 'daemon':
      // A child has the daemon's arguments between fork and exec.
      return processesOf(layout, 'tenure')
        .filter(({ pid }) => !processArguments(pid).includes('--validate-config'))
        .sort((a, b) => a.startTicks - b.startTicks)[0];
  }
}

export function instanceOf({ pid, startTicks }: ProcessEntry): string {
  return `${bootId()?.slice(0, 8)}-${startTicks}-${pid}`;
}

export async function runningServices(cluster: Cluster): Promise<RunningService[]> {
  const all = serviceSchema.options.map(async (service) => {
    const found = processOf(cluster.machine.layout, service);
    if (found === undefined) return [];
    try {
      const outdated = await whyOutdated(cluster.machine, service, found);
      const ready = await isReady(cluster, service, found).catch(() => false);
      return [{ service, instance: instanceOf(found), ready, outdated }];
    } catch (error) {
      if (readProcess(found.pid) === null) return [];
      throw error;
    }
  });
  return (await Promise.all(all)).flat();
}

/** The program that the same command line would start now. Null: it is not installed. */
export async function installedProgram({ pid }: ProcessEntry): Promise<string | null> {
  const [name = ''] = processArguments(pid);
  const environment = await readFile(`/proc/${pid}/environ`, 'utf8').catch(() => '');
  const folders = environment.split('\0').find((one) => one.startsWith('PATH='));
  const path = name.includes('/') ? name : findProgram(name, folders?.slice('PATH='.length));
  return path && (await realpath(path).catch(() => null));
}

/** Also true before tenure-machine has updated the file, which it does in its first round. */
export async function hasEarlierRules(machine: Machine): Promise<boolean> {
  if (await runsPresentRules(machine.layout).catch(() => true)) return false;
  return (await whyNotUpdated(machine)) === null;
}

async function whyOutdated(
  machine: Machine,
  service: ServiceName,
  found: ProcessEntry,
): Promise<string | null> {
  if (service === 'haproxy-sessions') return 'it holds sessions without health checks';
  // etcd's launcher checks its data and corrects its configuration.
  const script =
    service === 'etcd'
      ? shipped('bin/tenure-etcd')
      : processArguments(found.pid).find((word) => /\/(agent|cli|machine)\.[jt]s$/.test(word));
  if (script !== undefined && (await isNewerThan(script, found).catch(() => true)))
    return 'Tenure was updated';
  const replaced = await replacedFilesOf(found.pid);
  if (replaced.length > 0) return `replaced: ${replaced.join(', ')}`;
  if (service === 'haproxy' && (await hasEarlierRules(machine))) return 'its rules were updated';
  const installed = await installedProgram(found);
  const running = await readlink(`/proc/${found.pid}/exe`).catch(() => installed);
  return installed === null || installed === running ? null : `${installed} is installed`;
}

async function isReady(
  cluster: Cluster,
  service: ServiceName,
  { pid }: ProcessEntry,
): Promise<boolean> {
  const { layout, address, ports } = cluster.machine;
  if (service === 'daemon') return (await daemonRecord(layout)).pid === pid;
  if (service === 'haproxy') return await isReachable(localAddress(address), ports.primary);
  if (service === 'pgbouncer') return await isListening(cluster.machine, address, ports.pgbouncer);
  if (service !== 'etcd') return true;
  const url = cluster.etcdUrl(address);
  const { learner, leaderId } = await cluster.etcd.status(url);
  // A linearizable read succeeds only once the member has caught up.
  return leaderId !== null && (learner || (await cluster.etcd.revision(url)) > 0);
}
