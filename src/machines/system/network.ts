/** Tests whether a port is free, and whether an address is this machine's. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, isIP, type Server } from 'node:net';
import { ipv6Groups } from '../../base/net/networks.ts';
import { isWildcard } from '../../config/schema/address.ts';

/** No packet is sent to it. */
const ANY_PORT = 9;

/** Listens, and closes every connection at once. @returns the server, or the error's code */
export function occupy(host: string, port: number): Promise<Server | string> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ host, port }, () => resolve(server));
  });
}

export async function isOwnAddress(address: string): Promise<boolean> {
  const result = await occupy(address, 0);
  if (typeof result !== 'string') result.close();
  if (result === 'EADDRNOTAVAIL') return false;
  return isWildcard(address) || (await isLocalRoute(address));
}

/**
 * With ip_nonlocal_bind, which is common beside keepalived, a program can listen on any address. Connecting a UDP socket
 * shows what the kernel's routes say. With IPv4, it refuses a source address that is not its own. With IPv6, it chooses
 * the destination as the source if that is its own.
 */
async function isLocalRoute(address: string): Promise<boolean> {
  const isIpv4 = isIP(address) === 4;
  const socket = createSocket(isIpv4 ? 'udp4' : 'udp6');
  try {
    if (isIpv4) await once(socket.bind(0, address), 'listening');
    socket.connect(ANY_PORT, address);
    await once(socket, 'connect');
    return isIpv4 || String(ipv6Groups(socket.address().address)) === String(ipv6Groups(address));
  } catch (error) {
    // Any other failure, such as a lack of file descriptors, says nothing about the address.
    return !/^E(NETUNREACH|HOSTUNREACH|ADDRNOTAVAIL)$/.test(
      (error as NodeJS.ErrnoException).code ?? '',
    );
  } finally {
    socket.close();
  }
}
