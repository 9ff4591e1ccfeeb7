/** A machine's own address. With published ports, the address is the host's, which forwards them to the container. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:tls';
import { isReachable } from '../../base/net/accepts.ts';
import { listenAddress } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { isOwnAddress } from './network.ts';

const HANDSHAKE_MS = 3000;

/** Docker accepts a container's connection to its own published port even if nothing listens, so that port is tried directly. */
export function isListening(machine: Machine, address: string, port: number): Promise<boolean> {
  return isReachable(address === machine.address ? listenAddress(machine) : address, port);
}

async function publicKeyAt(host: string, port: number): Promise<string | undefined> {
  const socket = connect({ host, port, rejectUnauthorized: false });
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(HANDSHAKE_MS) });
    return socket.getPeerCertificate().pubkey?.toString('hex');
  } catch {
    return undefined;
  } finally {
    socket.destroy();
  }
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

/** @param routes the text of /proc/net/route, whose addresses are little-endian */
export function gatewayIn(routes: string): string | null {
  const [, hex] = /^\S+\t0{8}\t(?!0{8})([\dA-F]{8})\t/m.exec(routes) ?? [];
  return hex === undefined ? null : [...Buffer.from(hex, 'hex')].reverse().join('.');
}

/** A container's connections to its own published ports arrive from this address. */
export async function gatewayAddress(): Promise<string | null> {
  return gatewayIn(await readFile('/proc/net/route', 'latin1'));
}
