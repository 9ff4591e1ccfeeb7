/** What must also hold before a container is set up as a machine. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { connect, createServer, isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import { clock } from '../../../../base/clock.ts';
import { FORMER_CLUSTER_FILE, notOnVolume, VOLUME } from '../../../../base/container.ts';
import { exists, readIfThere, writeAtomically } from '../../../../base/files.ts';
import { listenAddress } from '../../../../machines/layout.ts';
import type { Machine, Settings } from '../../../../machines/settings.ts';
import { nearestExisting } from '../../../../machines/system/folders.ts';
import { isOwnAddress } from '../../../../machines/system/network.ts';
import type { InitOptions, SetupOptions } from '../../arguments.ts';
import { identityFrom } from '../../option-values.ts';
import { otherDataProblems } from './volume.ts';

const CONNECT_MS = 3000;
/** etcd dials a missing peer every 100 ms. The kernel repeats an unanswered attempt after a second. */
const PEERS_MS = 2000;
const TLS_HANDSHAKE = 0x16;

type Identity = ReturnType<typeof identityFrom> & Pick<Settings, 'published'>;

export async function containerIdentity(
  options: SetupOptions,
  defaultAddress: () => string,
): Promise<Identity> {
  if (options.name === undefined && /^[\da-f]{12}$/.test(hostname()))
    throw new Error("this container has a random host name; give Docker's --hostname, or --name");
  const identity = identityFrom(options, defaultAddress);
  if (await isOwnAddress(identity.address)) return identity;
  if (isIPv6(identity.address))
    throw new Error(
      `${identity.address} is not an address of this container; IPv6 needs --network host`,
    );
  return { ...identity, published: true };
}

/** The container's own address can change at each start, and other hosts do not reach it. */
export function requireAddress(): never {
  throw new Error('in a container, --address must name the address of the host');
}

/** Listens while `work` runs. Null: the port is in use, which another check reports. */
async function whileListening<T>(
  machine: Machine,
  port: number,
  work: (received: ReadonlyMap<string, Buffer>) => Promise<T>,
): Promise<T | null> {
  const received = new Map<string, Buffer>();
  const server = createServer((socket) => {
    socket.on('error', () => undefined).setTimeout(CONNECT_MS, () => socket.destroy());
    socket.once('data', (data: Buffer) => {
      received.set(socket.remoteAddress ?? '', data);
      socket.destroy();
    });
  });
  const listening = once(server.listen(port, listenAddress(machine)), 'listening');
  if ((await listening.catch(() => null)) === null) return null;
  return await work(received).finally(() => server.close());
}

function leadsHere(machine: Machine, port: number): Promise<boolean | null> {
  return whileListening(machine, port, async (received) => {
    const word = randomUUID();
    const socket = connect({ host: machine.address, port, timeout: CONNECT_MS });
    socket.on('timeout', () => socket.destroy());
    socket.resume().write(word);
    await once(socket, 'close').catch(() => undefined);
    return [...received.values()].some((data) => String(data) === word);
  });
}

/** Also the ports of PgBouncer and backups, because a container gets no further ports when they are turned on. */
export async function publishingProblems(machine: Machine): Promise<string[]> {
  const { address, ports, witness, cluster, published } = machine;
  if (!published) return [];
  const wanted = [ports.machine];
  if (cluster.own_etcd) wanted.push(ports.etcdClient, ports.etcdPeer);
  if (!witness)
    wanted.push(
      ports.primary,
      ports.replicas,
      ports.postgres,
      ports.pgbouncer,
      ports.rest,
      ports.backup,
    );
  wanted.sort((a, b) => a - b);
  const results = await Promise.all(wanted.map((port) => leadsHere(machine, port)));
  const missing = wanted.filter((_port, index) => results[index] === false);
  if (missing.length === 0) return [];
  const flags = missing.map((port) => `-p ${port}:${port}`).join(' ');
  return [
    `${address} does not lead to this container on ${missing.length === 1 ? 'port' : 'ports'} ${missing.join(', ')}; check the address and the host's firewall, and use --network host or ${flags}`,
  ];
}

/** Why this host seems to have an etcd member, or null. */
async function callingPeers(machine: Machine): Promise<string | null> {
  if (!machine.cluster.own_etcd) return null;
  const peers = await whileListening(machine, machine.ports.etcdPeer, async (received) => {
    await clock.wait(PEERS_MS);
    return [...received].flatMap(([peer, data]) => (data[0] === TLS_HANDSHAKE ? peer : []));
  });
  if (!peers?.length) return null;
  return `the etcd on ${peers.sort().join(', ')} has a member at ${machine.address}`;
}

/**
 * A container keeps its command. After the loss of its volume, `init` would run again, and serve an empty database at an
 * address that the applications know. Docker repeats a refused command until the peers stop calling, so the refusal is stored.
 */
async function formerClusterProblems(machine: Machine, dryRun = false): Promise<string[]> {
  if (!machine.first) return [];
  const stored = await readIfThere(FORMER_CLUSTER_FILE);
  const cause = stored?.trim() ?? (await callingPeers(machine));
  if (cause === null) return [];
  // After leave, the operator types the command, and nothing repeats it.
  const stores = stored === null && !dryRun && !(await exists(machine.layout.left));
  if (stores) await writeAtomically(FORMER_CLUSTER_FILE, `${cause}\n`, 0o600);
  const override =
    stores || stored !== null
      ? `. To found a new cluster instead, delete ${FORMER_CLUSTER_FILE}`
      : '';
  return [
    `${cause}, so this host belongs to a running cluster; mount its volume, or run tenurectl member remove there and start a container with join here${override}`,
  ];
}

/** @param paths those that are not absolute, such as an S3 bucket, are skipped */
export function volumeProblems(paths: readonly (string | undefined)[]): string[] {
  return paths.flatMap((path) =>
    path?.startsWith('/') && statSync(nearestExisting(path)).dev === statSync('/').dev
      ? notOnVolume(path)
      : [],
  );
}

export async function containerProblems(
  machine: Machine,
  { backupRepository, dryRun }: Pick<InitOptions, 'backupRepository' | 'dryRun'> = {},
): Promise<string[]> {
  return [
    ...volumeProblems([VOLUME, machine.data_dir, backupRepository]),
    ...(await otherDataProblems(machine)),
    ...(await publishingProblems(machine)),
    ...(await formerClusterProblems(machine, dryRun)),
  ];
}
