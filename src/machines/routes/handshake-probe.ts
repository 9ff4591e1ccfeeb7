/** Finds a path that drops large packets without PostgreSQL, with the help of any TLS server on that machine. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Address } from '../../base/net/accepts.ts';
import { awaitAnswer } from './await-answer.ts';

/**
 * The server's part of a TLS handshake fills an Ethernet frame. If it is missing, a connection without data follows.
 * Only a program that runs closes such a connection, so a program that hangs is not taken for a fault of the path.
 */
export async function losesHandshake(
  server: Address,
  limits: { readonly largeMs: number; readonly smallMs: number },
  onWaited?: (ms: number) => void,
): Promise<boolean> {
  const outcome = async (socket: Socket, event: string, limitMs: number): Promise<string> => {
    const { kind } = await awaitAnswer(once(socket, event), limitMs, onWaited);
    socket.destroy();
    return kind;
  };
  // Nothing is sent after the handshake, so the certificate does not matter.
  const secure = connectTls({ ...server, rejectUnauthorized: false });
  if ((await outcome(secure, 'secureConnect', limits.largeMs)) !== 'silent') return false;
  return (await outcome(connect(server).end().resume(), 'end', limits.smallMs)) === 'answered';
}
