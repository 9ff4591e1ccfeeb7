/**
 * Restarts one service of this machine without root: it ends the process in a way after which the unit's `Restart=`
 * starts it again. That includes a unit with `Restart=on-failure`.
 */
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { type ProcessEntry, signalProcess } from '../../base/proc.ts';
import { waitUntilGone } from '../../postgres/process/wait-for-exit.ts';
import {
  type Obstacle,
  type RestartRequest,
  SERVICE_TITLES,
  type ServiceName,
} from '../../protocol/machine-services.ts';
import type { Cluster } from '../cluster.ts';
import { type Log, readEtcdFile } from '../etcd/data-directory.ts';
import { releaseEtcd } from '../etcd/restart.ts';
import { joinProblem } from '../etcd/versions.ts';
import { endFormerWorkers, reloadHaproxy } from '../haproxy/restart.ts';
import { tellPgBouncer } from '../pgbouncer/restart.ts';
import { readMachine } from '../settings.ts';
import { output } from '../system/programs.ts';
import { RESTART_STATUS, shipped } from '../system/services.ts';
import { installedProgram, instanceOf, processOf } from './running.ts';

/** etcd has passed on its leadership and loses nothing in a kill. It would wait about 6 s for its clients' streams. */
const ETCD_STOP_MS = 1000;
const EXIT_MS = 8000;
/** Lets tenure-machine send its answer. */
const ANSWER_MS = 200;

let busy = false;

/** Null: the process has ended, is about to, or does not run. */
export async function restartService(
  cluster: Cluster,
  service: ServiceName,
  log: Log,
  { instance, dryRun = false, off = [] }: Partial<RestartRequest> = {},
): Promise<Obstacle | null> {
  if (busy) return { why: 'another restart is in progress', temporary: true };
  const found = processOf(cluster.machine.layout, service);
  if (found === undefined || (instance ?? instanceOf(found)) !== instanceOf(found)) return null;
  busy = true;
  try {
    await verifyStart(cluster, service, found).catch((cause: unknown) => {
      throw new Error(`it would not start again: ${messageOf(cause)}`, { cause });
    });
    const why =
      service === 'etcd' ? await releaseEtcd(cluster, dryRun, off, log).catch(messageOf) : null;
    if (why !== null) return { why, temporary: true };
    if (dryRun) return null;
    log(`${service === 'haproxy-sessions' ? 'ending' : 'restarting'} ${SERVICE_TITLES[service]}`);
    await stop(cluster, service, found);
    return null;
  } catch (error) {
    return { why: messageOf(error), temporary: false };
  } finally {
    busy = false;
  }
}

/** @throws Error the installed program is missing, or rejects its configuration */
async function verifyStart(
  cluster: Cluster,
  service: ServiceName,
  found: ProcessEntry,
): Promise<unknown> {
  const { layout, address } = cluster.machine;
  if (service === 'haproxy-sessions') return;
  if (service === 'daemon')
    return await output(shipped('bin/tenure'), '--validate-config', '-i', layout.tenure);
  if (service === 'machine')
    return await Promise.all([readMachine(layout), output(shipped('bin/tenurectl'), '--help')]);
  const program = await installedProgram(found);
  if (program === null) throw new Error(`${service} is not installed`);
  if (service === 'haproxy') return await output(program, '-c', '-f', layout.haproxy);
  const installed = /\d+\.\d+\.\d+/.exec(await output(program, '--version'))?.[0];
  if (service !== 'etcd') return;
  await readEtcdFile(layout);
  const running = await cluster.etcd.status(cluster.etcdUrl(address)).catch(() => null);
  const mismatch = installed && running && joinProblem(installed, running.version);
  if (mismatch) throw new Error(`${program} is ${mismatch}`);
  return;
}

async function stop(
  { machine }: Cluster,
  service: ServiceName,
  found: ProcessEntry,
): Promise<void> {
  if (service === 'haproxy') return await reloadHaproxy(machine);
  if (service === 'haproxy-sessions') return await endFormerWorkers(machine);
  if (service === 'machine') return void clock.after(ANSWER_MS, () => process.exit(RESTART_STATUS));
  if (service === 'pgbouncer') await tellPgBouncer(machine, 'PAUSE');
  if (service === 'etcd' && signalProcess(found, 'SIGTERM'))
    await waitUntilGone(clock, [found], ETCD_STOP_MS);
  // SIGTERM would make the daemon stop PostgreSQL. Its successor takes over the server, the guard and the lease (rule S8).
  signalProcess(found, 'SIGKILL');
  if (!(await waitUntilGone(clock, [found], EXIT_MS)))
    throw new Error(`process ${found.pid} does not exit after SIGKILL; its disk may hang`);
}
