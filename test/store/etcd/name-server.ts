/** A DNS server on loopback that serves SRV records for ports of 127.0.0.1. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { onTestFinished } from 'vitest';

const HEADER_BYTES = 12;
const [NOERROR, NXDOMAIN] = [0x8180, 0x8183];
const [QUESTION_NAME, SRV, IN] = [0xc000 + HEADER_BYTES, 33, 1];
const TARGET = Buffer.from('\x03127\x010\x010\x011\x00');

const words = (...values: number[]): Buffer =>
  Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]));

/** Returns its address. `records` is read for each query. */
export async function nameServer(
  records: Readonly<Record<string, readonly number[]>>,
): Promise<string> {
  const socket = createSocket('udp4', (query, from) => {
    const labels: string[] = [];
    let at = HEADER_BYTES;
    for (; query.readUInt8(at) > 0; at += query.readUInt8(at) + 1)
      labels.push(query.toString('ascii', at + 1, at + 1 + query.readUInt8(at)));
    const ports = records[labels.join('.').toLowerCase()] ?? [];
    const header = words(
      query.readUInt16BE(0),
      ports.length > 0 ? NOERROR : NXDOMAIN,
      1,
      ports.length,
      0,
      0,
    );
    const answers = ports.flatMap((port) => [
      words(QUESTION_NAME, SRV, IN, 0, 0, 6 + TARGET.length, 0, 0, port),
      TARGET,
    ]);
    socket.send(
      [header, query.subarray(HEADER_BYTES, at + 5), ...answers],
      from.port,
      from.address,
    );
  });
  await once(socket.bind(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void socket.close());
  return `127.0.0.1:${socket.address().port}`;
}
