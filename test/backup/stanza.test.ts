/** The stanza records, above all after an upgrade from a release that kept none. */
import { mkdirSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import type { Catalog } from '../../src/backup/catalog.ts';
import type { PgBackRest } from '../../src/backup/pgbackrest.ts';
import { openStanza } from '../../src/backup/stanza.ts';
import { initialState, type State } from '../../src/backup/state.ts';
import type { Task } from '../../src/backup/task.ts';
import { loadConfig } from '../../src/config/index.ts';
import { file, folder, MINIMAL } from '../config/files.ts';

const repository = vi.hoisted(() => ({ catalog: null as Catalog | null }));
vi.mock('../../src/backup/catalog.ts', () => ({ readCatalog: async () => repository.catalog }));
vi.mock('../../src/postgres/wal/controlfile.ts', () => ({
  readControlHeader: async () => ({ systemIdentifier: '7' }),
}));

const NEW = initialState(5000);
const OLD: State = { ...NEW, stanzas: undefined, newest: { label: '2F', at: 9000 } };
const holding = (...labels: string[]) => ({
  systemIdentifier: 7,
  archive: {},
  backups: labels.map((label) => ({ label })),
});

/** On a member that has no records of its own, as after a failover. */
async function open(state: State, catalog: object | null, path = '/backups') {
  repository.catalog = catalog as Catalog | null;
  const tenure = { state_dir: folder(), backup: { repository: path } };
  mkdirSync(`${tenure.state_dir}/backup`);
  const { config } = loadConfig(file(`${MINIMAL}tenure: ${JSON.stringify(tenure)}\n`), {});
  const run = vi.fn();
  const tool = { stanza: 'main', run } as unknown as PgBackRest;
  const opened = await openStanza({} as Task, config, tool, state);
  return { ...opened, isCreated: run.mock.calls.length > 0 };
}

it('creates a stanza once in each place', async () => {
  const { stanzas, isCreated } = await open(NEW, null);
  expect(isCreated).toBe(true);
  expect(await open({ ...NEW, stanzas }, null)).toMatchObject({
    isCreated: false,
    problem: expect.stringContaining('is missing'),
  });
  expect(await open({ ...NEW, stanzas }, null, '/other')).toMatchObject({ isCreated: true });
});

it('does not replace the stanza of an earlier release', async () => {
  expect(await open(OLD, null)).toMatchObject({ isCreated: false });
});

it("takes an earlier release's backups for its own, but only in that stanza", async () => {
  const periodIn = async (state: State, catalog: object) =>
    (await open(state, catalog)).stanzas[0]?.unannotated;
  expect(await periodIn(OLD, holding('1F', '2F'))).toEqual({ from: 4000, to: 9000 });
  expect(await periodIn(OLD, holding('3F'))).toBeUndefined();
  expect(await periodIn({ ...OLD, stanzas: [] }, holding('2F'))).toBeUndefined();
});

it('notes WAL that no backup protects from expiry', async () => {
  expect((await open(NEW, holding())).stanzas).toMatchObject([{ hadWal: true }]);
});

it("refuses another system's stanza", async () => {
  await expect(open(NEW, { systemIdentifier: 8 })).rejects.toThrow('another database system');
});
