/** Which rounds search all files of the data directory, and what the others still find. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type Clock, clock as realClock } from '../../../src/base/clock.ts';
import { FileSearch } from '../../../src/postgres/diagnostics/file-search.ts';
import { inaccessibleFiles } from '../../../src/postgres/provision/inaccessible-files.ts';
import type { InaccessibleFile } from '../../../src/protocol/diagnostics.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const FILE: InaccessibleFile = {
  path: 'base/5/1',
  directory: false,
  owned: false,
  readable: false,
};

async function afterSearchOf(tookMs: number) {
  const clock = new ManualClock();
  const whole: PromiseWithResolvers<InaccessibleFile[]>[] = [];
  const search = new FileSearch(clock, async (deeper) => {
    if (deeper) return [...deeper];
    const one = Promise.withResolvers<InaccessibleFile[]>();
    whole.push(one);
    return await one.promise;
  });
  const first = search.read();
  clock.advance(tookMs);
  whole[0]?.resolve([FILE]);
  expect(await first).toEqual([FILE]);
  return { clock, search, whole };
}

it('repeats a quick search in every round', async () => {
  const { search, whole } = await afterSearchOf(100);
  const second = search.read();
  whole[1]?.resolve([]);
  expect(await second).toEqual([]);
});

it('repeats a slow search after a pause, and no round waits for it', async () => {
  const { clock, search, whole } = await afterSearchOf(6000);
  const second = search.read();
  expect(whole).toHaveLength(1);
  expect(await second).toEqual([FILE]);
  clock.advance(300_000);
  expect([await search.read(), await search.read()]).toEqual([[FILE], [FILE]]);
  expect(whole).toHaveLength(2);
  clock.advance(6000);
  whole[1]?.resolve([]);
  await expect.poll(() => search.read()).toEqual([]);
});

it('gives no earlier result once a search has failed', async () => {
  const { clock, search, whole } = await afterSearchOf(6000);
  clock.advance(300_000);
  const round = (): Promise<unknown> => {
    const read = search.read();
    whole.at(-1)?.reject(new Error('no find'));
    return read.catch(String);
  };
  await expect.poll(round).toBe('Error: no find');
});

it("checks the earlier findings, and all but the databases' files, between two slow searches", async (context) => {
  context.skip(process.getuid?.() === 0, 'root may read every file');
  const dataDir = mkdtempSync(join(tmpdir(), 'file-search-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  mkdirSync(join(dataDir, 'base/5'), { recursive: true });
  const lock = (path: string): void => writeFileSync(join(dataDir, path), '', { mode: 0 });
  const clock: Clock = realClock;
  const parts = { places: { dataDir }, clock, configuration: { settings: {} } } as Parameters<
    typeof inaccessibleFiles
  >[0];
  for (const path of ['base/5/stays', 'base/5/repaired']) lock(path);
  const earlier = await inaccessibleFiles(parts);
  chmodSync(join(dataDir, 'base/5/repaired'), 0o600);
  for (const path of ['base/5/new', 'postgresql.conf.copy']) lock(path);
  const found = await inaccessibleFiles(parts, earlier);
  expect(found.map(({ path }) => relative(dataDir, path))).toEqual([
    'base/5/stays',
    'postgresql.conf.copy',
  ]);
});
