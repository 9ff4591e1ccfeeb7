/** Replaces one daemon with the other beside a running PostgreSQL. It can be repeated after a crash at any point. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { clock } from '../../base/clock.ts';
import {
  createEmpty,
  exists,
  modeIfThere,
  readIfThere,
  removeIfThere,
  syncFolder,
  writeIfChanged,
} from '../../base/files.ts';
import { isAlive, type ProcessEntry, readProcess, signalProcess } from '../../base/proc.ts';
import { logCommand } from '../../base/system-commands.ts';
import { pollUntil } from '../../base/wait.ts';
import type { Config } from '../../config/config.ts';
import type { Layout } from '../layout.ts';
import { daemonConfig, instanceOf } from '../recovery/local-server.ts';
import { processesOf } from '../system/processes.ts';
import { adoptionFiles, type FormerRecord } from './files.ts';
import { FormerDaemon } from './former.ts';
import { formerProcess } from './former-process.ts';
import { InterimApi } from './interim-api.ts';
import { healthOf } from './report.ts';

const EXIT = { limitMs: 30_000, everyMs: 10 };
const START = { limitMs: 45_000, everyMs: 250 };

interface Service {
  readonly unit: string;
  readonly config: Config;
  /** The file that keeps it from running. */
  readonly off: string;
  processes(): ProcessEntry[];
}

function servicesOf(layout: Layout, record: FormerRecord): { former: Service; own: Service } {
  const { formerOff, newOff } = adoptionFiles(layout);
  const { config } = new FormerDaemon(record);
  return {
    former: {
      unit: record.unit,
      config,
      off: formerOff,
      processes: () => [formerProcess(record) ?? []].flat(),
    },
    own: {
      unit: 'tenure@main',
      config: daemonConfig(layout),
      off: newOff,
      processes: () => processesOf(layout, 'tenure'),
    },
  };
}

/**
 * @param late the cluster has gone on without this machine, so a standby may be stopped with its daemon
 * @throws Error the former daemon cannot be stopped safely, or the new one does not answer
 */
export async function changeToNew(
  layout: Layout,
  record: FormerRecord,
  late: boolean,
): Promise<void> {
  const { former, own } = servicesOf(layout, record);
  const interim = new InterimApi(new FormerDaemon(record));
  try {
    if (await exists(own.off)) {
      if (!late) await interim.recordAnswers();
      // Patroni closes its address up to a second before it exits.
      await stop(former, late, () => interim.open());
      await release(layout, own);
    }
    await awaitStart(own);
  } finally {
    interim.close();
  }
}

/** Like {@link changeToNew}. Nothing answers meanwhile, because Patroni exits if its port is in use. */
export async function changeToFormer(
  layout: Layout,
  record: FormerRecord,
  late: boolean,
): Promise<void> {
  const { former, own } = servicesOf(layout, record);
  if (await exists(former.off)) {
    await stop(own, late);
    for (const [path, text] of Object.entries(record.rules))
      await writeIfChanged(path, text, (await modeIfThere(path)) ?? 0o600);
    await removeStalePidFile(former.config);
    await release(layout, former);
  }
  await writeFile(adoptionFiles(layout).startFormer, '\n');
  await awaitStart(former);
}

const serverRuns = (config: Config): boolean => instanceOf(config).findPostmaster() !== null;

/** @param meanwhile is called again and again while the daemon exits, and once after that */
async function stop(
  { unit, config, off, processes }: Service,
  late: boolean,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  if (!(await exists(off)) && processes().length > 0 && serverRuns(config)) {
    const health = await healthOf(config);
    if (!health?.paused && !(late && health?.role === 'standby'))
      throw new Error(`${unit} does not report a pause, and would stop PostgreSQL`);
  }
  await createEmpty(off, 0o600);
  const running = processes();
  for (const one of running) signalProcess(one, 'SIGTERM');
  const hasExited = async (): Promise<boolean> => {
    const isGone = !running.some(isAlive);
    await meanwhile?.();
    return isGone;
  };
  if (!(await pollUntil(clock, EXIT, hasExited)))
    throw new Error(`${unit} does not exit; see ${logCommand(unit)}`);
}

async function release(layout: Layout, { off }: Service): Promise<void> {
  await removeIfThere(off);
  await syncFolder(adoptionFiles(layout).folder);
}

async function awaitStart({ unit, config }: Service): Promise<void> {
  const hasStarted = await pollUntil(clock, START, async () => {
    const health = await healthOf(config);
    if (health === null) return false;
    // Until it has read the store, a standby's daemon fails the checks /async and /sync.
    const serves = health.leads || (health.role === 'standby' && health.hasReadStore);
    return serves || !serverRuns(config);
  });
  if (!hasStarted)
    throw new Error(`${unit} has not taken over PostgreSQL; see ${logCommand(unit)}`);
}

/**
 * After a reboot, one of Patroni's own helpers can get the pid of the crashed postmaster, and PostgreSQL then refuses
 * to start. No daemon runs here, so nothing starts a server meanwhile.
 */
async function removeStalePidFile(config: Config): Promise<void> {
  const hasUsualName = (config.postgresql.bin_name.postgres ?? 'postgres') === 'postgres';
  const pidFile = join(config.postgresql.data_dir, 'postmaster.pid');
  const owner = readProcess(Number.parseInt((await readIfThere(pidFile)) ?? '', 10) || 0);
  const instance = instanceOf(config);
  const isInUse = owner !== null && instance.runsInDataDirectory(owner.pid);
  if (hasUsualName && !isInUse && instance.processes(null).length === 0)
    await removeIfThere(pidFile);
}
