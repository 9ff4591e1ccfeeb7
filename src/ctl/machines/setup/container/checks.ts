/** What must also hold before a container is set up as a machine. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { connect, isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import { notOnVolume, VOLUME } from '../../../../base/container.ts';
import type { Machine, Settings } from '../../../../machines/settings.ts';
import { nearestExisting } from '../../../../machines/system/folders.ts';
import { isOwnAddress } from '../../../../machines/system/network.ts';
import type { InitOptions, SetupOptions } from '../../arguments.ts';
import { identityFrom } from '../../option-values.ts';
import { CONNECT_MS, whileListening } from '../listening.ts';
import { otherDataProblems } from './volume.ts';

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
  { backupRepository }: Pick<InitOptions, 'backupRepository'> = {},
): Promise<string[]> {
  return [
    ...volumeProblems([VOLUME, machine.data_dir, backupRepository]),
    ...(await otherDataProblems(machine)),
    ...(await publishingProblems(machine)),
  ];
}
