/** Which databases a round of the collation check reads. */
import { expect, it } from 'vitest';
import { NamedCollations } from '../../src/postgres/diagnostics/named-collations.ts';
import type { Select } from '../../src/postgres/diagnostics/query.ts';
import { ManualClock } from '../store/manual-clock.ts';

function server(count: number) {
  const names = Array.from({ length: count }, (_, number) => `d${number}`);
  const state = {
    names,
    started: 'first',
    broken: '',
    mismatched: new Set<string>(),
    read: [] as string[],
  };
  const collations = new NamedCollations(new ManualClock(), async (database) => {
    state.read.push(database);
    if (database === state.broken) throw new Error('no login');
    const mismatch = { database, name: 'c', recorded: '1', actual: '2', indexes: [] };
    return state.mismatched.has(database) ? [mismatch] : [];
  });
  const select = (async () => ({
    version: 17,
    started: state.started,
    databases: names.map((name) => ({ oid: name, name })),
  })) as Select;
  const round = async (): Promise<string[]> => {
    state.read = [];
    return (await collations.read(select)).map(({ database }) => database);
  };
  return { state, round };
}

it('reads all databases once for each start of the server, and then 20 in turn', async () => {
  const { state, round } = server(300);
  await round();
  expect(state.read).toHaveLength(300);
  const seen = new Set<string>();
  for (let number = 0; number < 15; number++) {
    await round();
    expect(state.read).toHaveLength(20);
    for (const name of state.read) seen.add(name);
  }
  expect(seen.size).toBe(300);
  state.started = 'second';
  state.mismatched.add('d299');
  expect(await round()).toEqual(['d299']);
});

it('keeps the mismatches that it does not read again, and notices the repair of all at once', async () => {
  const { state, round } = server(100);
  state.mismatched = new Set(state.names);
  await round();
  expect(await round()).toHaveLength(100);
  expect(state.read).toHaveLength(20);
  state.mismatched.clear();
  expect(await round()).toEqual([]);
});

it('gives no result while a database cannot be read, and goes on with the others', async () => {
  const { state, round } = server(50);
  state.broken = 'd3';
  await expect(round()).rejects.toThrow('47 of 50 databases have not been read yet (d3: no login)');
  await expect(round()).rejects.toThrow('1 of 50');
  state.broken = '';
  expect(await round()).toEqual([]);
});
