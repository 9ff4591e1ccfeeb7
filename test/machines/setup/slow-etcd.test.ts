import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { askContact } from '../../../src/ctl/machines/setup/contact.ts';
import { askDatabaseMachine, JOIN } from '../../../src/machines/protocol.ts';

vi.mock(import('../../../src/machines/protocol.ts'), async (original) => ({
  ...(await original()),
  askDatabaseMachine: vi.fn(),
}));

const SLOW = 'db1: etcd does not answer: https://db1:2379: no answer in 2500 ms';
const ask = vi.mocked(askDatabaseMachine);

function join(): Promise<unknown> {
  const contact = { address: { host: 'db1', port: 1 }, ca: '', secret: '', ownAddress: 'db2' };
  const applicant = { name: 'db2', address: 'db2', witness: false, request: '' };
  return askContact(contact, JOIN, { applicant });
}

beforeEach(() => {
  let now = 0;
  vi.spyOn(clock, 'now').mockImplementation(() => now);
  vi.spyOn(clock, 'wait').mockImplementation(async (ms) => {
    now += ms;
  });
});
afterEach(() => {
  ask.mockReset();
  vi.restoreAllMocks();
});

it.each([
  SLOW,
  'db1: etcd does not answer: https://db1:2379/version: no answer in 1000 ms per attempt',
  'db1: etcd has not confirmed the change, which may still take effect (Deadline exceeded)',
])('join asks again after "%s"', async (why) => {
  ask.mockResolvedValueOnce({ known: false, why });
  ask.mockResolvedValueOnce({ known: true, value: 'admitted' });
  expect(await join()).toBe('admitted');
});

it('join gives up with the cause if etcd stays slow', async () => {
  ask.mockResolvedValue({ known: false, why: SLOW });
  await expect(join()).rejects.toThrow(SLOW);
  expect(clock.now()).toBe(30_000);
});

it('join does not repeat a request that was refused', async () => {
  ask.mockResolvedValue({ known: false, why: 'the token is used up', isRefusal: true });
  await expect(join()).rejects.toThrow('db1 refused the join: the token is used up');
  expect(ask).toHaveBeenCalledOnce();
});
