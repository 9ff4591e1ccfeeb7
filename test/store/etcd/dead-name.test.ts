/** An endpoint whose name nobody answers for: look-ups take threads, which the others need too. */
import { expect, test, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Endpoint } from '../../../src/store/etcd/endpoint.ts';

const asked = vi.hoisted((): string[] => []);
vi.mock('node:dns', async (original) => ({
  ...(await original<typeof import('node:dns')>()),
  lookup: (name: string) => void asked.push(name),
}));

test('its name is asked for once, however many probes were given up meanwhile', async () => {
  const endpoint = new Endpoint('http://etcd.invalid:2379', {}, null, new RealClock());
  try {
    for (let time = 0; time < 3; time += 1)
      await expect(endpoint.client(5000)).rejects.toThrow('http://etcd.invalid:2379/version');
    expect(asked).toEqual(['etcd.invalid']);
  } finally {
    endpoint.close();
  }
});
