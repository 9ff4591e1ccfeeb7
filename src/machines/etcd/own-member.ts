/** Keeps this machine's etcd in line with the member list, and gives up a member whose data cannot be used. */
import { removeIfThere, writeIfChanged } from '../../base/files.ts';
import type { Cluster, Snapshot } from '../cluster.ts';
import { editYaml, type Machine } from '../settings.ts';
import { killEtcd, processesOf } from '../system/processes.ts';
import {
  faultOf,
  faultText,
  type Log,
  newDataDir,
  REBUILD_ADVICE,
  readEtcdFile,
  setAside,
} from './data-directory.ts';
import { replacementOf } from './discard-rules.ts';
import { diskProblem, recordDisk } from './disk.ts';

/**
 * Lets etcd start when a member has been added for this machine, and keeps it from running when there is none. Each
 * member gets a new data directory, because etcd does not take back the data of a removed one.
 */
export async function updateEtcdFile(
  machine: Machine,
  { members }: Snapshot,
  log: Log,
): Promise<void> {
  const { layout } = machine;
  // A request that stayed would found a second cluster at some later start.
  if (await removeIfThere(layout.foundEtcd))
    log(`deleted ${layout.foundEtcd}, because etcd has a quorum`);
  const file = await readEtcdFile(layout);
  const own = members.find(({ address }) => address === machine.address);
  const stop = async (): Promise<void> => {
    await editYaml(layout.etcd, { 'initial-cluster': undefined });
    await killEtcd(layout.etcd);
  };
  await recordDisk(layout);
  if (own === undefined) return file.hasMember ? await stop() : undefined;
  if (diskProblem(layout) !== null) return;
  const isNew = own.name === '';
  if (!isNew) await removeIfThere(layout.etcdUnstarted);
  if (!isNew && file.hasMember) return;
  const dataDir = isNew || !file.settings['data-dir'] ? newDataDir(layout, own.id) : file.dataDir;
  if (dataDir !== file.dataDir) {
    await stop();
    await setAside(file, log);
  }
  // The record only affects messages, so a failure to write it must not keep the member from starting.
  if (isNew) await writeIfChanged(layout.etcdUnstarted, dataDir, 0o600).catch(() => undefined);
  const peers = members.map(
    (one) => `${one === own ? file.settings.name : one.name || one.id}=${one.peerUrl}`,
  );
  await editYaml(layout.etcd, { 'data-dir': dataDir, 'initial-cluster': peers.join(',') });
}

/** Removes this machine's member if its data cannot be used. The machine of etcd's leader then adds a learner. */
export async function removeFaultyMember(
  cluster: Cluster,
  { members, voters }: Snapshot,
  log: Log,
): Promise<void> {
  const { layout, address } = cluster.machine;
  const own = members.find((one) => one.address === address);
  const file = await readEtcdFile(layout);
  const fault = own && file.hasMember ? await faultOf(file) : null;
  if (own === undefined || fault === null) return;
  const replacement = replacementOf({
    address,
    fault,
    voters,
    hasRun: own.name !== '',
    hasDiskProblem: diskProblem(layout) !== null,
    launcherRuns: processesOf(layout, 'etcd').length > 0,
  });
  if (replacement.do === 'report')
    throw new Error(`${faultText(file, fault)}, and it is the only voter. ${REBUILD_ADVICE}`);
  if (replacement.do !== 'remove') return;
  // etcd refuses this if the remaining voters would have no quorum.
  await cluster.etcd.remove(cluster.etcdUrl(replacement.through), own.id);
  log(`removed this machine's etcd member in order to replace it: ${faultText(file, fault)}`);
}
