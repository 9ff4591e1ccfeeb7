/** DNS lookups that hang for one endpoint must not occupy the threads that the others need. */
import { expect, test, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Endpoint } from '../../../src/store/etcd/endpoint.ts';

const asked = vi.hoisted((): string[] => []);
vi.mock('node:dns', async (original) => ({
  ...(await original<typeof import('node:dns')>()),
  lookup: (name: string) => void asked.push(name),
}));

test('a name is looked up once, however many probes were aborted meanwhile', async () => {
  const endpoint = new Endpoint('http://etcd.invalid:2379', {}, null, new RealClock());
  try {
    for (let time = 0; time < 3; time += 1)
      await expect(endpoint.client(5000)).rejects.toThrow('http://etcd.invalid:2379/version');
    expect(asked).toEqual(['etcd.invalid']);
  } finally {
    endpoint.close();
  }
});
