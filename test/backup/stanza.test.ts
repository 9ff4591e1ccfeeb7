/** The stanza records, above all after an upgrade from a release that kept none. */
import { mkdirSync } from 'node:fs';
import { beforeEach, expect, it, vi } from 'vitest';
import type { Catalog } from '../../src/backup/catalog.ts';
import type { PgBackRest } from '../../src/backup/pgbackrest.ts';
import { openStanza } from '../../src/backup/stanza.ts';
import { initialState, type State } from '../../src/backup/state.ts';
import type { Task } from '../../src/backup/task.ts';
import { loadConfig } from '../../src/config/index.ts';
import { writeVersions } from '../../src/postgres/exec/versions.ts';
import { file, folder, MINIMAL } from '../config/files.ts';

const repository = vi.hoisted(() => ({ catalog: null as Catalog | null }));
const data = vi.hoisted(() => ({ systemIdentifier: '7', formerSystems: [] as string[] }));
vi.mock('../../src/backup/catalog.ts', () => ({ readCatalog: async () => repository.catalog }));
vi.mock('../../src/postgres/wal/controlbytes.ts', () => ({
  readSystemIdentifier: async () => data.systemIdentifier,
}));

const NEW = initialState(5000);
const OLD: State = { ...NEW, stanzas: undefined, newest: { label: '2F', at: 9000 } };
const holding = (...labels: string[]) => ({
  systemIdentifier: 7,
  archive: {},
  backups: labels.map((label) => ({ label })),
});

beforeEach(() => {
  Object.assign(data, { systemIdentifier: '7', formerSystems: [] });
});

/** On a member that has no records of its own, as after a failover. */
async function open(state: State, catalog: object | null, path = '/backups') {
  repository.catalog = catalog as Catalog | null;
  const tenure = { state_dir: folder(), backup: { repository: path } };
  mkdirSync(`${tenure.state_dir}/backup`);
  const { config } = loadConfig(file(`${MINIMAL}tenure: ${JSON.stringify(tenure)}\n`), {});
  const { formerSystems } = data;
  if (formerSystems.length > 0)
    await writeVersions(tenure.state_dir, { current: 17, binDirs: {}, formerSystems });
  const run = vi.fn();
  const tool = { stanza: 'main', run } as unknown as PgBackRest;
  const opened = await openStanza({} as Task, config, tool, state);
  const ran = (command: string) => run.mock.calls.some(([, words]) => words[0] === command);
  return { ...opened, isCreated: ran('stanza-create'), isUpgraded: ran('stanza-upgrade') };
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

it("upgrades only the stanza of one of the cluster's former systems", async () => {
  Object.assign(data, { systemIdentifier: '9', formerSystems: ['7', '9'] });
  expect(await open(NEW, holding('1F'))).toMatchObject({ isUpgraded: true, problem: null });
  expect(await open(NEW, { ...holding(), systemIdentifier: 9 })).toMatchObject({
    isUpgraded: false,
  });
  await expect(open(NEW, { systemIdentifier: 8 })).rejects.toThrow('another database system');
});

it('remembers the stanza across a major upgrade', async () => {
  const { stanzas } = await open(OLD, holding('2F'));
  Object.assign(data, { systemIdentifier: '9', formerSystems: ['7'] });
  const state = { ...NEW, stanzas };
  expect(await open(state, null)).toMatchObject({
    isCreated: false,
    problem: expect.stringContaining('is missing'),
  });
  // The leader that upgraded the stanza was killed before it recorded that, and WAL has arrived since.
  expect((await open(state, { ...holding(), systemIdentifier: 9 })).stanzas.at(-1)).toEqual({
    id: expect.not.stringContaining(String(stanzas[0]?.id)),
    unannotated: { from: 4000, to: 9000 },
  });
});

it('tells a second upgrade from the rollback before it', async () => {
  const idOn = async (systemIdentifier: string, ...formerSystems: string[]) => {
    Object.assign(data, { systemIdentifier, formerSystems });
    return (await open(NEW, holding())).upgradeId;
  };
  expect(await idOn('7')).toBeUndefined();
  const ids = [await idOn('8', '7'), await idOn('7', '7', '8'), await idOn('9', '7', '8')];
  expect(new Set(ids).size).toBe(3);
});
