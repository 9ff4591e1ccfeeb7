/**
 * Runs before every start of etcd, with or without tenure-machine. It is the only place that founds a cluster, and it
 * holds back a member whose data are missing, damaged or not current.
 */

import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists, makePrivateFolder, readIfThere, removeIfThere } from '../../base/files.ts';
import type { EtcdMember } from '../../store/etcd/admin.ts';
import { withCluster } from '../cluster.ts';
import { hostPort, httpsUrl, type Layout } from '../layout.ts';
import { readHold, waitWhileHeld } from '../recovery/hold.ts';
import { findExclusion, stopForGood } from '../recovery/left-out.ts';
import { editYaml, knownVoters, type Machine, readMachine } from '../settings.ts';
import { waitForAddress } from '../system/address-wait.ts';
import type { Sample } from './comparison.ts';
import {
  type EtcdFile,
  type Fault,
  faultOf,
  faultText,
  isUnstarted,
  type Log,
  markFault,
  newDataDir,
  REBUILD_ADVICE,
  readEtcdFile,
  readPosition,
  setAside,
} from './data-directory.ts';
import { peerWithQuorum } from './discard-rules.ts';
import { diskProblem, recordDisk } from './disk.ts';
import { createData, EtcdExit, openData } from './isolated-run.ts';
import { repairEtcdFile } from './repair.ts';
import { sampleMembers } from './samples.ts';
import { whyWrong } from './start-rules.ts';

const POLL_MS = 500;
/** Failures with intact data: those of the system, and those of another version of etcd. */
const NOT_THE_DATA =
  /permission denied|not permitted|no space|quota exceeded|file too large|read-only|locked|cannot allocate|out of memory|too many|downgrad|v2store|storage version|schema/i;
/** Panics that show only once the member hears from its leader, or writes. */
const DATA_PANIC = /tocommit|with committed entry|\bpage\b|freelist|bolt/;

/** @returns whether etcd may start. False: something has changed, and the launcher begins again. */
export async function prepareEtcd(layout: Layout, log: Log): Promise<boolean> {
  const launcher = process.ppid;
  const isOver = (): boolean => process.ppid !== launcher || existsSync(layout.removed);
  await waitWhileHeld(layout, log, (hold) => hold.allowsEtcd === true || isOver());
  if (!(await waitForAddress(layout, 'etcdPeer', log, isOver))) return await giveUp(layout);
  await awaitDisk(layout, log, isOver);
  if (process.ppid !== launcher || diskProblem(layout) !== null) return false;
  const machine = await readMachine(layout);
  // At the same time, because both wait for machines that are down.
  const [ready, exclusion] = await Promise.all([prepareData(machine, log), findExclusion(machine)]);
  if (exclusion !== null) {
    log(exclusion.message);
    await stopForGood(machine, exclusion);
    return false;
  }
  const hold = await readHold(layout);
  return ready && (hold === null || hold.time === machine.cluster.recovered_at);
}

/** The launcher exits once a removed machine has no member. Until then it would start this check again at once. */
async function giveUp(layout: Layout): Promise<false> {
  if (existsSync(layout.removed)) await editYaml(layout.etcd, { 'initial-cluster': undefined });
  return false;
}

async function awaitDisk(layout: Layout, log: Log, isOver: () => boolean): Promise<void> {
  await recordDisk(layout);
  let logged: string | null = null;
  for (let problem = diskProblem(layout); problem !== null; problem = diskProblem(layout)) {
    if (problem !== logged) log(`this etcd member waits, because ${problem}`);
    logged = problem;
    await clock.wait(POLL_MS);
    if (isOver()) return;
  }
}

async function prepareData(machine: Machine, log: Log): Promise<boolean> {
  const { layout } = machine;
  await repairEtcdFile(layout, log);
  await makePrivateFolder(layout.lib).catch((error: unknown) => {
    throw new Error(`${messageOf(error)}; run install -d -o postgres -m 700 ${layout.lib}`);
  });
  const file = await readEtcdFile(layout);
  if (await exists(layout.foundEtcd))
    return await foundEtcd(machine, file, await sampleOthers(machine), log);
  if (!file.hasMember) return false;
  let fault = await faultOf(file);
  if (fault === null || fault.kind === 'unreadable') {
    fault = await examine(machine, file);
    await markFault(file, fault);
  }
  await rm(layout.etcdPanic, { force: true });
  return fault === null || (await holdBack(machine, file, fault, log));
}

function sampleOthers(machine: Machine, revisions: readonly number[] = []): Promise<Sample[]> {
  return withCluster(machine.layout, (cluster) => sampleMembers(cluster, machine.peers, revisions));
}

/** Founds a cluster unless a peer has a quorum. The request is deleted last, so a crash lets the next run begin again. */
export async function foundEtcd(
  machine: Machine,
  file: EtcdFile,
  others: readonly Sample[],
  log: Log,
): Promise<boolean> {
  const { layout, address, ports } = machine;
  const working = peerWithQuorum(others);
  if (working === undefined) {
    await setAside(file, log);
    await createData(machine, file);
    await editYaml(layout.etcd, {
      'data-dir': file.dataDir,
      'initial-cluster': `${file.settings.name}=${httpsUrl(address, ports.etcdPeer)}`,
    });
    await editYaml(layout.machine, { 'etcd3.hosts': [hostPort(address, ports.etcdClient)] });
    await rm(layout.etcdPanic, { force: true });
    log(`founded a new etcd cluster in ${file.dataDir}`);
  } else log(`founding no etcd cluster, because the one on ${working.address} has a quorum`);
  await removeIfThere(layout.foundEtcd);
  return working === undefined;
}

/** Opens the data and returns their fault, or null. @throws Error etcd fails for a reason that new data would not remove */
async function examine(machine: Machine, file: EtcdFile): Promise<Fault | null> {
  const { layout, address } = machine;
  const panic = (await readIfThere(layout.etcdPanic))?.trim() ?? '';
  if (DATA_PANIC.test(panic) && !NOT_THE_DATA.test(panic))
    return { kind: 'wrong', reason: `are an old copy or damaged (${panic})` };
  const own = await openOrBlame(machine, file).catch((error: unknown) => {
    throw new Error(`etcd cannot start, and its data are kept: ${messageOf(error)}`);
  });
  if (own instanceof EtcdExit)
    return { kind: 'unreadable', reason: `are damaged (${own.message})` };
  const others = await sampleOthers(machine, [own.revision]);
  const listed = peerWithQuorum(others) ? await listedMember(machine) : undefined;
  const reason = whyWrong({
    address,
    own,
    others,
    listedId: listed?.name ? listed.id : undefined,
    position: await readPosition(layout),
    knownVoters: knownVoters(machine),
  });
  return reason === null ? null : { kind: 'wrong', reason };
}

/** Blames the data only if etcd fails with them before and after a successful start with an empty directory. */
async function openOrBlame(machine: Machine, file: EtcdFile): Promise<Sample | EtcdExit> {
  const attempt = (): Promise<Sample | EtcdExit> =>
    openData(machine, file).catch((error: unknown) => {
      if (error instanceof EtcdExit && !NOT_THE_DATA.test(error.message)) return error;
      throw error;
    });
  const first = await attempt();
  if (!(first instanceof EtcdExit)) return first;
  const settings = { ...file.settings, 'wal-dir': undefined };
  await createData(machine, { ...file, settings, dataDir: join(machine.layout.etcdCheck, 'data') });
  return await attempt();
}

/** This machine's entry in etcd's member list. Undefined: it has none, or no quorum answers. */
async function listedMember(machine: Machine): Promise<EtcdMember | undefined> {
  const snapshot = await withCluster(machine.layout, (cluster) => cluster.read()).catch(() => null);
  return snapshot?.members.find(({ address }) => address === machine.address);
}

/** Whether etcd.yml names the directory of a member that has never run, and no longer that of the former member. */
async function isForNewMember(machine: Machine, { dataDir }: EtcdFile): Promise<boolean> {
  const member = await listedMember(machine);
  return member?.name === '' && dataDir === newDataDir(machine.layout, member.id);
}

async function holdBack(
  machine: Machine,
  file: EtcdFile,
  fault: Fault,
  log: Log,
): Promise<boolean> {
  const { layout } = machine;
  const launcher = process.ppid;
  const unchanged = async (): Promise<boolean> =>
    process.ppid === launcher &&
    diskProblem(layout) === null &&
    !(await exists(layout.foundEtcd)) &&
    JSON.stringify(await readEtcdFile(layout)) === JSON.stringify(file) &&
    (await faultOf(file))?.reason === fault.reason;
  for (let round = 0; await unchanged(); round++) {
    // Only a member that has never run may start without data. Any other has votes and entries to remember.
    if (fault.kind === 'missing' && (await isForNewMember(machine, file))) return await unchanged();
    if (round === 0)
      log(
        (await isUnstarted(layout, file, fault))
          ? 'this new etcd member starts when the other members have a quorum'
          : `${faultText(file, fault)}, so this member does not start. tenure-machine replaces it when the other members have a quorum. ${REBUILD_ADVICE}`,
      );
    await clock.wait(POLL_MS);
  }
  return false;
}
