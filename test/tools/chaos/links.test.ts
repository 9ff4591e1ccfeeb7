/** Links that are cut where there are no networks: silently, in each direction, and whole again afterwards. */
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { Links } from '../../../scripts/chaos/links.ts';
import { waitFor } from '../../support/lab/index.ts';

const closers: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});
const lab = { onClose: (close: () => Promise<void>) => void closers.push(close) };

it('a link holds back what it should, and lets it through when it is mended', async () => {
  const heard: string[] = [];
  const server = createServer((socket) => {
    socket.on('data', (bytes) => {
      heard.push(String(bytes));
      socket.write(`heard ${bytes}`);
    });
    socket.on('error', () => undefined);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  closers.push(() => new Promise((resolve) => server.close(resolve)));
  const links = new Links(lab);
  const { port } = server.address() as AddressInfo;
  const reached = await links.reach('n1', [{ name: 'e1', host: '127.0.0.1', port }]);
  const said: string[] = [];
  const client = createConnection({ host: '127.0.0.1', port: Number(reached.split(':')[1]) });
  client.on('data', (bytes) => said.push(String(bytes)));
  const arrives = (list: readonly string[], text: string): Promise<unknown> =>
    waitFor(`"${text}" to arrive`, 10_000, () => list.join('').includes(text));

  client.write('one;');
  await arrives(said, 'heard one;');
  // The answer is lost on its way, and the next question too.
  await links.cut('e1', 'n1');
  client.write('two;');
  await arrives(heard, 'two;');
  await links.cut('n1', 'e1');
  client.write('three;');
  // A link of somebody else is whole meanwhile: by then the question would have arrived.
  const other = await links.reach('n2', [{ name: 'e1', host: '127.0.0.1', port }]);
  const next = createConnection({ host: '127.0.0.1', port: Number(other.split(':')[1]) });
  next.write('four;');
  await arrives(heard, 'four;');
  expect(heard.join('')).not.toContain('three');
  expect(said.join('')).toBe('heard one;');
  await links.mend();
  await arrives(said, 'heard two;');
  await arrives(said, 'heard three;');
  client.destroy();
  next.destroy();
});
