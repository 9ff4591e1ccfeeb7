import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Names } from '../../src/base/net/dns.ts';
import { HttpPeers } from '../../src/peers/peers.ts';
import { plainAccess } from '../peers/plain-access.ts';

type Ask = NonNullable<ConstructorParameters<typeof Names>[0]>;

/** The test answers each lookup itself. */
function scene() {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const asked: { hostname: string; answer: Parameters<Ask>[2] }[] = [];
  const names = new Names((hostname, _options, answer) => asked.push({ hostname, answer }));
  const [found, log]: [unknown[], string[]] = [[], []];
  names.report = (_level, text) => log.push(text);
  const ask = (name: string) =>
    names.lookup(name, {}, (error, address) => found.push(error?.message ?? address));
  const answer = (address: string | null) =>
    address === null
      ? asked.at(-1)?.answer(Object.assign(new Error(), { code: 'EAI_AGAIN' }), [])
      : asked.at(-1)?.answer(null, [{ address, family: 4 }]);
  const resolve = (name: string, address: string | null) => {
    ask(name);
    answer(address);
    return found.at(-1);
  };
  return { asked, found, log, ask, answer, resolve };
}

test('a name is asked for once while its answer is awaited, and again afterwards', () => {
  const { asked, found, ask, answer, resolve } = scene();
  for (let time = 0; time < 50; time += 1) ask('gone');
  expect(asked).toHaveLength(1);
  answer(null);
  expect(found).toEqual(Array(50).fill('DNS cannot resolve gone (EAI_AGAIN)'));
  expect(resolve('gone', '10.0.0.2')).toBe('10.0.0.2');
});

test('a failed lookup gives the last known address, and is reported once', () => {
  const { log, resolve } = scene();
  const answers = ['10.0.0.1', null, null, '10.0.0.2'].map((address) => resolve('db', address));
  expect(answers).toEqual(['10.0.0.1', '10.0.0.1', '10.0.0.1', '10.0.0.2']);
  expect(log).toEqual([
    'DNS cannot resolve db (EAI_AGAIN); using its last known address, 10.0.0.1',
    'DNS resolves db again',
  ]);
});

test('nobody waits for a silent name server, and its late answer counts', async () => {
  const { asked, found, log, ask, answer, resolve } = scene();
  resolve('db', '10.0.0.1');
  ask('db');
  vi.advanceTimersByTime(100);
  ask('db');
  await new Promise((done) => process.nextTick(done));
  expect(found).toEqual(['10.0.0.1', '10.0.0.1', '10.0.0.1']);
  expect([asked.length, log.length]).toEqual([2, 0]);
  vi.advanceTimersByTime(3000);
  expect(log).toEqual([expect.stringContaining('DNS cannot resolve db (no answer)')]);
  answer('10.0.0.2');
  expect(resolve('db', null)).toBe('10.0.0.2');
});

test('an address is forgotten when another name moves to it, but not for an alias', () => {
  const { resolve } = scene();
  resolve('db1', '10.0.0.1');
  resolve('db2', '10.0.0.2');
  resolve('alias', '10.0.0.1');
  expect(resolve('db1', null)).toBe('10.0.0.1');
  resolve('db2', '10.0.0.1');
  expect(resolve('db1', null)).toBe('DNS cannot resolve db1 (EAI_AGAIN)');
});

test('peers are found by name', async () => {
  const server = createServer((_request, response) => response.end('{}'));
  await new Promise<void>((resolve) => server.listen(0, 'localhost', resolve));
  try {
    const { port } = server.address() as AddressInfo;
    const url = `http://localhost:${port}/patroni`;
    expect(await new HttpPeers(plainAccess).liveness(url, 5000)).toBe(true);
  } finally {
    server.close();
  }
});
