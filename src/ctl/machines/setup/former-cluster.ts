/**
 * Keeps a rebuilt first machine from founding a second cluster. cloud-init and a container repeat their `init` after the
 * loss of the disk, and the empty database would answer at an address that the applications know.
 */
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { exists, readIfThere, writeAtomically } from '../../../base/files.ts';
import { formerClusterFile } from '../../../machines/layout.ts';
import type { Machine } from '../../../machines/settings.ts';
import type { InitOptions } from '../arguments.ts';
import { whileListening } from './listening.ts';

/** etcd dials a missing peer every 100 ms, and the other site asks about once a second. */
const LISTEN_MS = 3000;
const TLS_HANDSHAKE = 0x16;

async function callersOn(machine: Machine, port: number): Promise<string> {
  const callers = await whileListening(machine, port, async (received) => {
    await clock.wait(LISTEN_MS);
    return [...received].flatMap(([peer, data]) => (data[0] === TLS_HANDSHAKE ? peer : []));
  });
  return (callers ?? []).sort().join(', ');
}

/** Why this address seems to belong to a cluster, or null. A site of one machine has no etcd that would call. */
async function findCallers(machine: Machine): Promise<string | null> {
  const { address, ports, cluster } = machine;
  const [etcd, machines] = await Promise.all([
    cluster.own_etcd ? callersOn(machine, ports.etcdPeer) : '',
    callersOn(machine, ports.machine),
  ]);
  if (etcd !== '') return `the etcd on ${etcd} has a member at ${address}`;
  return machines === '' ? null : `Tenure on ${machines} expects a machine at ${address}`;
}

/** The refusal is stored, because automation repeats the command until the calls stop, as after `member remove`. */
export async function formerClusterProblems(
  machine: Machine,
  { dryRun, newCluster }: Pick<InitOptions, 'dryRun' | 'newCluster'>,
): Promise<string[]> {
  if (newCluster) return [];
  const file = formerClusterFile(machine.layout);
  const stored = await readIfThere(file);
  const cause = stored?.trim() ?? (await findCallers(machine));
  if (cause === null) return [];
  // After leave, the operator types the command, and nothing repeats it.
  if (stored === null && !dryRun && !(await exists(machine.layout.left))) {
    await mkdir(dirname(file), { recursive: true });
    await writeAtomically(file, `${cause}\n`, 0o600);
  }
  const source = stored === null ? '' : ` (according to ${file})`;
  return [
    `${cause}${source}, so this host belongs to an existing cluster. Mount its former disk, or run tenurectl member remove in that cluster and use join here. If that cluster has no other machine, promote its second site. To found a separate cluster at this address anyway, which applications may take for the former one, add --new-cluster`,
  ];
}
