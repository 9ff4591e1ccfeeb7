import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { patroniBody } from '../../src/api/patroni.ts';
import { SlowAnswer } from '../../src/monitor/member-checks.ts';
import { fetchFailure, fetchReport, type Peer } from '../../src/monitor/peer-report.ts';
import { replica } from '../api/snapshots.ts';
import { END, reportText } from './reports.ts';

/** A peer n2 that answers every path alike, and the paths that it was asked for. */
async function peer(
  status: number,
  text: string,
  onRequest?: (socket: Socket) => void,
): Promise<Peer & { paths: unknown[] }> {
  const paths: unknown[] = [];
  const server = createServer((request, response) => {
    paths.push(request.url);
    onRequest?.(request.socket);
    response.writeHead(status).end(text);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return {
    scope: 'bench',
    name: 'n2',
    apiUrl: `http://127.0.0.1:${(server.address() as AddressInfo).port}/patroni`,
    tenure: { version: '0.1.0', incarnation: null },
    tls: { insecure: false, names: { authority: '', own: '' } },
    paths,
  };
}

test.each([
  ['HTTP status 500', 500, reportText('n2')],
  ['not the status of a member', 200, '<html>'],
  ['another member', 200, reportText('n3')],
  ['another cluster', 200, reportText('n2').replace('"bench"', '"other"')],
  ['invalid monitor.statistics.lsn', 200, reportText('n2', { lsn: -1 })],
  ['larger than', 200, ' '.repeat(2 ** 21)],
])('rejects an answer: %s', async (message, status, text) => {
  await expect(fetchReport(await peer(status, text))).rejects.toThrow(message);
});

test('reads /patroni from an older daemon and from Patroni', async () => {
  const old = await peer(503, JSON.stringify(patroniBody(replica())));
  expect(await fetchReport(old)).toMatchObject({
    server: { lsn: END },
    statistics: null,
    decisions: [{ rule: 'follow.steady' }],
  });
  await fetchReport({ ...old, tenure: null });
  expect(old.paths).toEqual(['/api/db/node', '/patroni', '/patroni']);
});

test.each([
  ['running', null],
  ['stopped', 'PostgreSQL is not available (state: stopped)'],
] as const)('checks a member whose PostgreSQL is %s', async (state, failure) => {
  const body = JSON.stringify(patroniBody(replica({ state })));
  expect(await fetchFailure(await peer(failure ? 503 : 200, body))).toBe(failure);
});

test.each([true, false])(
  'calls a timeout slow if the port still accepts connections: %s',
  async (accepts) => {
    const server = createServer(() => accepts || server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    const apiUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/patroni`;
    const error = await fetchFailure({ ...(await peer(200, '')), apiUrl }).catch(
      (thrown) => thrown,
    );
    expect([error.message, error instanceof SlowAnswer]).toEqual(['no answer in 2500 ms', accepts]);
  },
);

test('keeps a connection for a minute, and asks again if the peer has closed it', async () => {
  const sockets: Socket[] = [];
  const asked = await peer(200, JSON.stringify(patroniBody(replica())), (socket) => {
    if (sockets.push(socket) === 4) socket.destroy();
  });
  await fetchFailure(asked);
  await fetchFailure(asked);
  const later = performance.now() + 61_000;
  const now = vi.spyOn(performance, 'now').mockReturnValue(later);
  onTestFinished(() => now.mockRestore());
  await fetchFailure(asked);
  expect(await fetchFailure(asked)).toBeNull();
  expect(sockets.map((socket) => sockets.indexOf(socket))).toEqual([0, 0, 2, 2, 4]);
});
