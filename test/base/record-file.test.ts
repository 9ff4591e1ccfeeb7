import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Clock, RealClock } from '../../src/base/clock.ts';
import { RecordDamaged, RecordFile } from '../../src/base/record-file.ts';
import { newMemory } from '../../src/core/memory/memory.ts';
import { NodeStateFile } from '../../src/state/node-state.ts';
import { SYNC_SAVE_DELAY_MS } from '../../src/state/sync.ts';
import type { WrittenSync } from '../../src/store/reset/restored.ts';
import { fc } from '../e2e/fuzz/draws.ts';
import { ManualClock } from '../store/manual-clock.ts';

const SLOT = 4096;
let folder: string;
let path: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-record-'));
  path = join(folder, 'state', 'node.record');
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

async function written(...texts: readonly string[]): Promise<void> {
  const file = new RecordFile(path);
  await file.read();
  for (const text of texts) await file.write(text);
}

const complaints: string[] = [];
const journal = (clock: Clock = new RealClock(), name = 'n1'): NodeStateFile =>
  new NodeStateFile(join(folder, 'state'), (text) => complaints.push(text), clock, name);

describe('a record', () => {
  it('returns the last write, also after a restart, and only its owner can read it', async () => {
    expect(await new RecordFile(path).read()).toBeNull();
    await written('one');
    await written('two', 'three');
    await written('four, ünïcode');
    expect(await new RecordFile(path).read()).toBe('four, ünïcode');
    expect(statSync(path)).toMatchObject({ size: 2 * SLOT });
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it('is the one before where a power cut has torn the write, wherever it was cut', async () => {
    await written('the one before', 'the last');
    const whole = readFileSync(path);
    const before = [...whole.subarray(SLOT)];
    await fc.assert(
      fc.asyncProperty(fc.integer({ min: 0, max: 40 }), fc.integer(), async (at, byte) => {
        const torn = Buffer.from(whole);
        torn.writeUInt8((byte >>> 0) & 0xff, at);
        writeFileSync(path, torn);
        const found = await new RecordFile(path).read();
        expect(found).toBe(torn.equals(whole) ? 'the last' : 'the one before');
        expect([...readFileSync(path).subarray(SLOT)]).toEqual(before);
      }),
    );
  });

  it('is written again in the slot that is not the good one', async () => {
    await written('one', 'two');
    const torn = readFileSync(path);
    torn.write('torn', 0);
    writeFileSync(path, torn);
    await written('three');
    const after = readFileSync(path).toString();
    expect(after).toContain('one');
    expect(after).toContain('three');
  });

  it('is damaged, not absent, if both slots are corrupt', async () => {
    await written('one');
    writeFileSync(path, 'x'.repeat(2 * SLOT));
    await expect(new RecordFile(path).read()).rejects.toThrow(RecordDamaged);
    truncateSync(path);
    expect(await new RecordFile(path).read()).toBeNull();
  });

  it('refuses what does not fit, and keeps what it has', async () => {
    await written('one');
    await expect(written('x'.repeat(SLOT))).rejects.toThrow('at most 4095');
    await expect(written('two\nlines')).rejects.toThrow(RangeError);
    await expect(written('blank ')).rejects.toThrow(RangeError);
    expect(await new RecordFile(path).read()).toBe('one');
  });
});

describe('the node state', () => {
  it('writes what comes together once, and each change after the one before', async () => {
    const first = journal();
    await first.load();
    await Promise.all([first.recordLease('7'), first.promoting(2), first.promoting(3)]);
    const sequences = readFileSync(path, 'utf8').match(/^\d+/gm);
    expect(sequences).toEqual(['1', '1']);
    await first.promoting(3);
    await first.recordLease('8');
    expect(readFileSync(path, 'utf8').match(/^\d+/gm)).toEqual(['2', '1']);
    const next = journal();
    expect(await next.load()).toMatchObject({
      promotedHere: [2, 3],
      leaseId: '8',
      leaseBoot: next.boot,
    });
    expect(complaints).toEqual([]);
  });

  it('knows both leases while the leader key is moved, and one when that is done', async () => {
    const first = journal();
    await first.recordLease('7');
    await first.recordLeaseMove('7', '8');
    expect(newMemory(0, await journal().load()).formerLeaseIds).toEqual(['7', '8']);
    await first.recordLease('8');
    expect(newMemory(0, await journal().load()).formerLeaseIds).toEqual(['8']);
  });

  it('remembers a requested promotion after a restart, unless it was withdrawn', async () => {
    const asked = { pid: 7, startTicks: 70 };
    const first = journal();
    await first.promoting(2, asked);
    await first.promoting(3);
    expect(await journal().load()).toMatchObject({ promotedHere: [2, 3], promotionAsked: asked });
    await first.promoting(3, { ...asked, startTicks: 71 });
    expect((await journal().load()).promotionAsked?.startTicks).toBe(71);
    await first.promotionNotRequested(3);
    expect(await journal().load()).toMatchObject({ promotedHere: [2], promotionAsked: null });
  });

  it('remembers the member name of a promotion after the node is renamed', async () => {
    const first = journal();
    await first.promoting(2);
    await first.promoting(3);
    const renamed = journal(new RealClock(), 'db1');
    await renamed.load();
    await renamed.promoting(3);
    await renamed.promoting(4);
    await renamed.promoting(3);
    expect((await journal(new RealClock(), 'db2').load()).promotedAs).toEqual({
      2: 'n1',
      3: 'db1',
      4: 'db1',
    });
  });

  it('has room for the next promotion, however long the name is', async () => {
    const name = 'postgresql-cluster-a-node-1.example.com';
    const first = journal(new RealClock(), name);
    await first.recordLease('7587890123456789012');
    await first.recordTimelineOwner({
      owner: { timeline: 1, leader: name },
      claim: { timeline: 2, leader: name },
      parted: null,
    });
    const timelines = Array.from({ length: 120 }, (_one, index) => 1000 + index);
    for (const timeline of timelines) await first.promoting(timeline, { pid: 7, startTicks: 70 });
    const { promotedHere, promotedAs } = await journal(new RealClock(), name).load();
    expect(promotedHere.length).toBeGreaterThan(50);
    expect(promotedHere).toEqual(timelines.slice(-promotedHere.length));
    expect(Object.keys(promotedAs ?? {}).map(Number)).toEqual(promotedHere);
  });

  it('remembers a manual promotion after a restart', async () => {
    const parted = { timeline: 2, why: 'by hand', stray: true } as const;
    await journal().recordTimelineOwner({ owner: null, claim: null, parted });
    expect((await journal().load()).parted).toEqual(parted);
  });

  it('knows that a promotion has come about, if it is the one that was asked for', async () => {
    const asked = { pid: 7, startTicks: 70 };
    const first = journal();
    await first.promoting(2, asked);
    await first.promoted({ ...asked, startTicks: 69 });
    expect((await journal().load()).promotionAsked).toEqual(asked);
    await first.promoted(asked);
    expect(await journal().load()).toMatchObject({ promotedHere: [2], promotionAsked: null });
  });

  it('times out on a hung disk, and keeps late writes in order', async () => {
    const clock = new ManualClock();
    const first = journal(clock);
    const late = first.promoting(2, { pid: 7, startTicks: 70 });
    clock.advance(5001);
    await expect(late).rejects.toThrow('no answer in 5000 ms');
    await first.promotionNotRequested(2);
    expect(await journal().load()).toMatchObject({ promotedHere: [], promotionAsked: null });
  });

  it('waits longer for a slow disk when the caller can', async () => {
    const clock = new ManualClock();
    const slow = journal(clock).promoting(2, null, 20_000);
    clock.advance(19_000);
    await slow;
    expect(await journal().load()).toMatchObject({ promotedHere: [2] });
  });

  it('refuses to start after an I/O error on the record', async () => {
    mkdirSync(path, { recursive: true });
    await expect(journal().load()).rejects.toThrow('EISDIR');
    expect(statSync(path).isDirectory()).toBe(true);
  });

  it('sets a damaged record aside and says so', async () => {
    const first = journal();
    await first.recordLease('7');
    writeFileSync(path, 'nonsense');
    expect(await journal().load()).toMatchObject({ promotedHere: [], leaseId: null });
    expect(complaints.join()).toContain('node.record.broken');
    expect(readFileSync(`${path}.broken`, 'utf8')).toBe('nonsense');
  });
});

describe('what was last written to /sync', () => {
  beforeEach(() => complaints.splice(0));
  const of = (...standbys: readonly string[]): WrittenSync => ({
    timeline: 2,
    revision: 7,
    leader: 'n1',
    standbys,
    quorum: 0,
    returned: ['2:5:n3'],
  });

  it('survives a restart, without any caller waiting for the disk', async () => {
    const clock = new ManualClock();
    const first = journal(clock);
    await first.load();
    first.sync.keep(of('n2'));
    first.sync.keep(of('n3'));
    expect(first.sync.last).toEqual(of('n3'));
    clock.advance(SYNC_SAVE_DELAY_MS);
    const next = journal();
    await vi.waitFor(async () => {
      await next.load();
      expect(next.sync.last).toEqual(of('n3'));
    });
    expect(complaints).toEqual([]);
  });

  it('is saved at once if the file dates from before a reset of etcd', async () => {
    const clock = new ManualClock();
    const first = journal(clock);
    await first.load();
    first.sync.keep(null);
    first.sync.keep(of('n2'));
    first.sync.keep(of('n3'), true);
    clock.advance(0);
    const next = journal();
    await vi.waitFor(async () => {
      await next.load();
      expect(next.sync.last).toEqual(of('n3'));
    });
  });

  it('is ignored with a warning if the file is damaged', async () => {
    mkdirSync(join(folder, 'state'));
    writeFileSync(join(folder, 'state', 'sync.record'), 'x'.repeat(2 * SLOT));
    const next = journal();
    await next.load();
    expect(next.sync.last).toBeNull();
    expect(complaints.join()).toContain('ignoring sync.record, which cannot be read');
  });
});
