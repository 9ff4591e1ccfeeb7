import { afterEach, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { Snapshot } from '../../../src/machines/cluster.ts';
import { DEFAULT_PORTS } from '../../../src/machines/layout.ts';
import { post, readTls, requestPeer } from '../../../src/machines/protocol.ts';
import { Refusal } from '../../../src/machines/registry.ts';
import { PeerReports, relayQuestion } from '../../../src/machines/routes/peer-reports.ts';
import type { Machine } from '../../../src/machines/settings.ts';

vi.mock('../../../src/machines/protocol.ts');
afterEach(() => vi.restoreAllMocks());

const machineAt = (address: string) => ({ address, ports: DEFAULT_PORTS }) as Machine;
const QUESTION = { doubted: [] };
const REPORT = { primary: 'primary', servingMs: 9000, steadyPaths: [] };

it("hears the primary's machine through a witness, and tells a refusal from silence", async () => {
  const registry = { machines: [{ name: 'db1', address: 'primary' }] };
  const snapshot = { view: { leader: { name: 'db1' } }, registry } as unknown as Snapshot;
  vi.mocked(readTls).mockResolvedValue({} as never);
  vi.mocked(requestPeer).mockImplementation(async (_machine, address) => ({
    address,
    report: REPORT,
  }));
  vi.mocked(post).mockImplementation(async ({ host }) => {
    if (host === 'witness') return await relayQuestion(machineAt(host), snapshot, QUESTION);
    if (host === 'older') throw new Refusal('there is no such request');
    throw new Error(host === 'stopped' ? 'connect ECONNREFUSED' : 'no answer');
  });
  const reports = new PeerReports(machineAt('own'));
  for (const now of [0, 3000, 6000]) {
    vi.spyOn(clock, 'now').mockReturnValue(now);
    await reports.ask(['primary', 'witness', 'older', 'stopped', 'lost'], QUESTION);
    await vi.waitFor(() => expect(reports.answers[0]?.report).toEqual(REPORT));
    await new Promise(setImmediate);
  }
  expect(reports.answers.map(({ report }) => report)).toEqual([
    REPORT,
    'unknown',
    'unknown',
    'unknown',
    'unreachable',
  ]);
  expect(vi.mocked(post).mock.calls.filter(([{ host }]) => host === 'older')).toHaveLength(1);
  reports.forget();
});
