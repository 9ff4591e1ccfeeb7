import type { Socket } from 'node:net';
import type { Address } from '../../base/net/accepts.ts';
import { connectedWithoutTls } from '../../postgres/sql/ssl-request.ts';
import { awaitAnswer } from './await-answer.ts';

/**
 * Asks PostgreSQL or PgBouncer whether it supports TLS. That takes eight bytes, one byte in return, and no login.
 * @returns `hangs` if the machine has accepted the connection and the program says nothing
 */
export async function sendSmallRequest(
  server: Address,
  limitMs: number,
  onWaited?: (ms: number) => void,
): Promise<'answers' | 'hangs' | 'unreachable'> {
  const sockets: Socket[] = [];
  const request = connectedWithoutTls(server, (opened) => sockets.push(opened));
  const { kind } = await awaitAnswer(request, limitMs, onWaited);
  const isConnected = sockets.some(({ connecting }) => !connecting);
  for (const socket of sockets) socket.destroy();
  if (kind === 'answered') return 'answers';
  return kind === 'silent' && isConnected ? 'hangs' : 'unreachable';
}
