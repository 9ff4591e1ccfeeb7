/** Brings this machine's files and its HAProxy in line with the cluster's membership. */
import { readFile } from 'node:fs/promises';
import { writeIfChanged } from '../../base/files.ts';
import type { Cluster, Snapshot } from '../cluster.ts';
import { serverCommands, withServers } from '../files/haproxy-config.ts';
import { editYaml, type Machine } from '../settings.ts';
import { askHaproxy } from './haproxy-socket.ts';
import { processesOf } from './processes.ts';

/** HAProxy's answers to a successful `set server`. */
const ACCEPTED = /^no need to change|^IP changed|^nothing changed/;

/** @returns whether the daemon's file changed */
export async function updateHosts(cluster: Cluster, snapshot: Snapshot): Promise<boolean> {
  const { machine } = cluster;
  const { address, layout } = machine;
  const { machines } = snapshot.registry;
  const hosts = machine.cluster.own_etcd && { 'etcd3.hosts': cluster.etcdHosts(snapshot, address) };
  const peers = machines.map((one) => one.address).filter((one) => one !== address);
  await editYaml(layout.machine, { ...hosts, peers });
  if (machine.witness) return false;
  return await editYaml(layout.tenure, { ...hosts });
}

export async function updateHaproxy(machine: Machine, { registry }: Snapshot): Promise<void> {
  const { layout } = machine;
  const before = await readFile(layout.haproxy, 'utf8');
  await writeIfChanged(layout.haproxy, withServers(machine, before, registry.machines), 0o600);
  if (processesOf(layout, 'haproxy').length === 0) return;
  await askHaproxy(layout, serverCommands(registry.machines), ACCEPTED);
}
