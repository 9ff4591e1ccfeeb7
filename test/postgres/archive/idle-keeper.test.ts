import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { identify } from '../../../src/base/proc.ts';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { ArchiveKeeper } from '../../../src/postgres/archive/keeper.ts';
import { ArchiveKnowledge } from '../../../src/postgres/archive/knowledge.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { ManualClock } from '../../store/manual-clock.ts';

vi.mock('../../../src/postgres/parts.ts', async (original) => ({
  ...(await original<object>()),
  readControl: async () => ({ systemIdentifier: '1', walSegmentSize: 2 ** 24 }),
}));

const PRIMARY = {
  control: { known: true, value: { systemIdentifier: '1' } },
  sql: { known: true, value: { timeline: 1, inRecovery: false } },
  postmaster: { kind: 'alive', ...identify(process.pid) },
} as PostgresFacts;

it('checks the archive after an HA cycle, after a new mark and while a file waits, and not otherwise', async () => {
  const wal = mkdtempSync(join(tmpdir(), 'tenure-keeper.'));
  onTestFinished(() => rmSync(wal, { recursive: true }));
  mkdirSync(join(wal, 'archive_status'));
  const mark = (end: string) =>
    writeFileSync(join(wal, 'archive_status', `00000001000000000000000${end}`), '');
  const clock = new ManualClock();
  const [waits, checks] = [vi.spyOn(clock, 'wait'), vi.spyOn(ArchiveKnowledge.prototype, 'save')];
  const keeper = new ArchiveKeeper({
    clock,
    log: (_level: string, text: string) => expect.soft(text).toBe(''),
    options: { name: 'db1' },
    configuration: { settings: {} },
    places: { wal, dataDir: wal, stateDir: wal },
    session: { query: async () => [{ archive_mode: 'on' }] },
  } as unknown as Parts);
  const checksInThreeRounds = async () => {
    checks.mockClear();
    for (let round = 0; round < 3; round++) {
      waits.mockClear();
      clock.advance(1000);
      await vi.waitUntil(() => waits.mock.calls.length > 0, 20_000);
    }
    return checks.mock.calls.length;
  };
  keeper.observe(PRIMARY, false);
  await checksInThreeRounds();
  expect(await checksInThreeRounds()).toBe(0);
  keeper.observe(PRIMARY, false);
  expect(await checksInThreeRounds()).toBe(1);
  mark('1.done');
  expect(await checksInThreeRounds()).toBe(1);
  mark('2.ready');
  expect(await checksInThreeRounds()).toBe(3);
}, 60_000);
