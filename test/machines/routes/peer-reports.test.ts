import { afterEach, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { Snapshot } from '../../../src/machines/cluster.ts';
import { DEFAULT_PORTS } from '../../../src/machines/layout.ts';
import { askMachine, readTls, send } from '../../../src/machines/protocol.ts';
import { PeerReports, relayQuestion } from '../../../src/machines/routes/peer-reports.ts';
import type { Machine } from '../../../src/machines/settings.ts';

vi.mock('../../../src/machines/protocol.ts', { spy: true });
afterEach(() => vi.restoreAllMocks());

const machineAt = (address: string) => ({ address, ports: DEFAULT_PORTS }) as Machine;
const QUESTION = { doubted: [] };
const REPORT = { primary: 'primary', servingMs: 9000, steadyPaths: [] };

it("hears the primary's machine through a witness, and tells a refusal from silence", async () => {
  const registry = { machines: [{ name: 'db1', address: 'primary' }] };
  const snapshot = { view: { leader: { name: 'db1' } }, registry } as unknown as Snapshot;
  vi.mocked(readTls).mockResolvedValue({} as never);
  vi.mocked(askMachine).mockImplementation(async (_machine, address) => ({
    known: true,
    value: { address, report: REPORT },
  }));
  vi.mocked(send).mockImplementation(async ({ host }) => {
    if (host === 'witness')
      return { known: true, value: await relayQuestion(machineAt(host), snapshot, QUESTION) };
    if (host === 'older') return { known: false, why: 'there is no such request', isRefusal: true };
    return { known: false, why: host === 'stopped' ? 'connect ECONNREFUSED' : 'no answer' };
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
  expect(vi.mocked(send).mock.calls.filter(([{ host }]) => host === 'older')).toHaveLength(1);
  reports.forget();
});
