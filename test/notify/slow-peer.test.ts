/** A member that is only slow must not count as gone, or a second one sends the same messages. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { newJournal } from '../../src/notify/journal.ts';
import { askPeer } from '../../src/notify/peers.ts';

it('asks again after a timeout if the member accepts connections', {
  timeout: 60_000,
}, async () => {
  const state = {
    cluster: 'shop',
    name: 'db1',
    rank: 15,
    receivers: [],
    failing: [],
    journal: newJournal(0),
  };
  let requests = 0;
  const server = createServer((_request, response) => {
    if (++requests > 1) response.end(JSON.stringify(state));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const tls = { insecure: false, names: { authority: '', own: '' } };
  expect(await askPeer(url, { tls, credentials: null })).toEqual(state);
});
