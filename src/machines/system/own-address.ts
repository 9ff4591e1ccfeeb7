/** A machine's own address. With published ports, the address is the host's, which forwards them to the container. */

import { randomUUID, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, createServer, type Server, type TLSSocket } from 'node:tls';
import { isReachable } from '../../base/net/accepts.ts';
import { listenAddress } from '../layout.ts';
import { readTls } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { unverifiedCertificate } from '../tls/served-certificate.ts';
import { isOwnAddress } from './network.ts';

const HANDSHAKE_MS = 3000;

/** Docker accepts a container's connection to its own published port even if nothing listens, so that port is tried directly. */
export function isListening(machine: Machine, address: string, port: number): Promise<boolean> {
  return isReachable(address === machine.address ? listenAddress(machine) : address, port);
}

async function publicKeyAt(host: string, port: number): Promise<string | undefined> {
  const certificate = await unverifiedCertificate({ host, port }, HANDSHAKE_MS);
  return certificate?.toLegacyObject().pubkey?.toString('hex');
}

/** A published address counts as this machine's unless tenure-machine runs, and cannot be reached there. */
export async function hasAddress(machine: Machine, address: string): Promise<boolean> {
  if (!machine.published) return await isOwnAddress(address);
  const keyAt = (host: string) => publicKeyAt(host, machine.ports.machine);
  const own = await keyAt(listenAddress(machine));
  if (own === undefined || (await keyAt(address)) === own) return true;
  // tenure-machine may have restarted between the two connections.
  return (await keyAt(listenAddress(machine))) === undefined || (await keyAt(address)) === own;
}

/** Whether a connection to `host` arrives at this very server. A certificate would not show it, because a copy has the same. */
export async function leadsTo(server: Server, host: string, port: number): Promise<boolean> {
  const servername = randomUUID();
  let hasArrived = false;
  const notice = (socket: TLSSocket): void => {
    hasArrived ||= socket.servername === servername;
  };
  server.on('secureConnection', notice);
  const socket = connect({ host, port, servername, rejectUnauthorized: false });
  socket.on('secureConnect', () => socket.end()).resume();
  await once(socket, 'close', { signal: AbortSignal.timeout(HANDSHAKE_MS) }).catch(() => undefined);
  socket.destroy();
  server.off('secureConnection', notice);
  return hasArrived;
}

/**
 * Listens on a published port for a moment. If that fails, the port's service either runs, and has passed this test, or
 * is about to fail for the same reason and report it.
 */
export async function isPublishedHere(machine: Machine, port: number): Promise<boolean> {
  const server = createServer({ handshakeTimeout: HANDSHAKE_MS }, (socket) =>
    socket.on('error', () => undefined).end(),
  );
  try {
    server.setSecureContext(await readTls(machine.layout));
    await once(server.listen(port, listenAddress(machine)), 'listening');
  } catch {
    return true;
  }
  return await leadsTo(server, machine.address, port).finally(() => server.close());
}

/** Whether a tenure-machine with this machine's key answers at its address. */
export async function answersWithOwnKey({ layout, address, ports }: Machine): Promise<boolean> {
  const own = new X509Certificate(await readFile(layout.cert)).toLegacyObject().pubkey;
  return own !== undefined && (await publicKeyAt(address, ports.machine)) === own.toString('hex');
}

/** @param routes the text of /proc/net/route, whose addresses are little-endian */
export function gatewayIn(routes: string): string | null {
  const [, hex] = /^\S+\t0{8}\t(?!0{8})([\dA-F]{8})\t/m.exec(routes) ?? [];
  return hex === undefined ? null : [...Buffer.from(hex, 'hex')].reverse().join('.');
}

/** A container's connections to its own published ports arrive from this address. */
export async function gatewayAddress(): Promise<string | null> {
  return gatewayIn(await readFile('/proc/net/route', 'latin1'));
}
