import { expect, it } from 'vitest';
import { accessFaults } from '../../../src/config/access.ts';
import { dynamicFaults } from '../../../src/config/index.ts';
import { maxConnections } from '../../../src/machines/daemon/config.ts';
import { DEFAULT_PORTS, layoutOf } from '../../../src/machines/layout.ts';
import { busyPools } from '../../../src/machines/pgbouncer/busy-pools.ts';
import { pgbouncerConfig, withPoolFiles } from '../../../src/machines/pgbouncer/config.ts';
import { readSettings } from '../../../src/machines/pgbouncer/ini.ts';
import { type PoolFacts, poolFiles } from '../../../src/machines/pgbouncer/pool-files.ts';
import { poolSizes, shareOf } from '../../../src/machines/pgbouncer/pool-sizes.ts';
import type { Machine } from '../../../src/machines/settings.ts';

const machine = { address: '10.0.0.1', layout: layoutOf('/'), ports: DEFAULT_PORTS } as Machine;
const { pgbouncer, pgbouncerDefaults, pgbouncerPools } = machine.layout;
const written = pgbouncerConfig(machine, '');

const entries = (...names: string[]) => names.map((name) => ({ name, dbname: name }));
const numbered = (count: number) => entries(...Array.from({ length: count }, (_, at) => `d${at}`));
const busy = (database: string, role = 'web', held = 0) => ({ database, role, held });

it.each([
  [1, 100],
  [3.8, 100],
  [7.7, 200],
  [15.6, 400],
  [256, 500],
])('gives a machine with %d GB %d connections', (gigabytes, connections) => {
  expect(maxConnections(gigabytes * 2 ** 30)).toBe(connections);
});

it('leaves a fifth of the connections to direct clients, and some to Tenure', () => {
  const server = { maxConnections: 100, reserved: 3 };
  expect([shareOf(server, 1), shareOf(server, 3), shareOf(server, 3, 50)]).toEqual([69, 20, 10]);
  expect(shareOf(server, 3, 500)).toBe(0);
});

it('stays within the share, and leaves each busy role a connection', () => {
  for (const share of [20, 33, 120])
    for (let databases = 1; databases <= 8; databases++)
      for (let pools = 0; pools <= 12; pools++) {
        const all = Array.from({ length: pools }, (_, at) => busy(`d${at % databases}`, `r${at}`));
        const sizes = poolSizes({ size: 50 }, numbered(databases), all, share).databases;
        expect([...sizes.values()].reduce((sum, { limit }) => sum + limit, 0)).toBeLessThanOrEqual(
          share,
        );
        for (const [name, { size, limit }] of sizes)
          expect(size * all.filter(({ database }) => database === name).length).toBeLessThanOrEqual(
            limit,
          );
      }
});

it('serves own sizes first, then the busy pools', () => {
  const all = [{ name: 'own', dbname: 'own', size: 8 }, ...entries('busy', 'quiet')];
  const settings = { roles: { jobs: { size: 2 } } };
  const sizes = poolSizes(settings, all, [busy('busy'), busy('busy', 'jobs')], 20);
  expect(Object.fromEntries(sizes.databases)).toEqual({
    own: { size: 8, limit: 8 },
    busy: { size: 9, limit: 11 },
    quiet: { size: 1, limit: 1 },
  });
  expect(sizes.needed).toBe(12);
});

it('does not give away the connections that sessions hold, nor keep all for unused databases', () => {
  const held = poolSizes({}, entries('a', 'b'), [busy('a', 'web', 17), busy('b')], 20);
  expect(held.databases.get('b')?.limit).toBe(3);
  expect(poolSizes({}, numbered(300), [busy('d0')], 20).databases.get('d0')?.limit).toBe(10);
});

it('remembers a pool whose clients waited, until ten minutes after its last one', () => {
  const pool = { database: 'a', user: 'web', cl_active: '1', sv_active: '1', sv_login: '0' };
  const [calm, full] = [[{ ...pool, cl_waiting: '0' }], [{ ...pool, cl_waiting: '9' }]];
  expect(busyPools(new Map(), calm, [], 0).size).toBe(0);
  expect(busyPools(new Map(), full, ['a'], 0).size).toBe(0);
  const used = busyPools(busyPools(new Map(), full, [], 0), calm, [], 500_000);
  expect([1_000_000, 1_200_000].map((now) => busyPools(used, [], [], now).size)).toEqual([1, 0]);
});

async function filesFor(changes: Partial<PoolFacts>, edit = (text: string) => text) {
  const text = withPoolFiles(machine, edit(written));
  const files = poolFiles(machine, {
    settings: { mode: 'transaction' },
    share: 20,
    databases: ['shop', 'tenure_pgbouncer'],
    busy: [],
    version: '1.24.1',
    own: await readSettings(pgbouncer, text, [pgbouncerDefaults, pgbouncerPools]),
    formerRoles: [],
    listedRoles: [],
    ...changes,
  });
  const lines = (file: string) => file.split('\n').filter((line) => /^\w/.test(line));
  return { ...files, defaults: lines(files.defaults), pools: lines(files.pools) };
}

it("replaces only the unchanged settings of an earlier release's file, once", () => {
  const text = withPoolFiles(machine, written.replace('size = 20', 'size = 7'));
  expect(text.match(/^(%|\[|pool_mode|max_client|default_pool).*/gm)).toEqual([
    `%include ${pgbouncerPools}`,
    '[databases]',
    '[pgbouncer]',
    `%include ${pgbouncerDefaults}`,
    'default_pool_size = 7',
  ]);
  const chosen = `${text}max_client_conn = 1000\n`;
  expect(withPoolFiles(machine, chosen)).toBe(chosen);
});

it("follows the operator's file, and says what that overrides", async () => {
  const settings = { size: 9, databases: { crm: { size: 3 }, shpo: { size: 3 } } };
  const files = await filesFor({ settings, databases: ['crm', 'shop'] }, (text) =>
    text.replace('size = 20', 'size = 7').replace(/^\*.*/m, '$& timezone=UTC\ncrm = host=other'),
  );
  expect(files.defaults).toEqual(['pool_mode = transaction', 'max_client_conn = 1000']);
  expect(files.pools).toEqual([
    'shop = host=127.0.0.1 port=5000 timezone=UTC pool_size=7 max_db_connections=7',
    'shop_replicas = host=127.0.0.1 port=5001 timezone=UTC dbname=shop pool_size=1 max_db_connections=1',
  ]);
  expect(files.remarks.join('\n')).toMatch(
    /size .* sets default_pool_size\n.*crm .* has that database.*\n.*shpo .* no such/,
  );
  expect((await filesFor({}, (text) => text.replace(/^\*.*/m, ''))).pools).toEqual([]);
});

it.each([
  ['1.24.1', [], ['web = pool_size=5 max_user_client_connections=50'], []],
  ['1.18.0', ['web'], ['web = max_user_connections=5'], [/max_clients .* older than 1.24/]],
  ['1.21.0', [], [], [/needs the role in auth_file/]],
])('writes only what PgBouncer %s can read', async (version, listedRoles, lines, remarks) => {
  const settings = { roles: { web: { size: 5, max_clients: 50 } } };
  const files = await filesFor({ settings, version, listedRoles, databases: [] });
  expect(files.pools).toEqual(lines);
  expect(files.remarks).toEqual(remarks.map((one) => expect.stringMatching(one)));
});

it('limits the databases whose names the file cannot hold by its defaults', async () => {
  const databases = ['a b', 'x\n[pgbouncer]', 'pgbouncer'];
  const files = await filesFor({ databases, busy: [busy('x\n[pgbouncer]')] });
  expect(files.pools).toEqual([]);
  expect(files.defaults.slice(2)).toEqual(['default_pool_size = 10', 'max_db_connections = 10']);
});

it('keeps the entries, without their settings, when tenure.pools is removed', async () => {
  expect((await filesFor({ settings: undefined, formerRoles: ['web'] })).pools).toEqual([
    'shop = host=127.0.0.1 port=5000',
    'shop_replicas = host=127.0.0.1 port=5001 dbname=shop',
    'web =',
  ]);
});

it.each<[unknown, string]>([
  [20, 'tenure.pools: found 20, allowed: a map'],
  [{ mode: 'fast' }, 'tenure.pools.mode: found "fast", allowed: transaction, session or statement'],
  [{ size: 0 }, 'tenure.pools.size: found 0, allowed: a whole number, at least 1'],
  [{ sise: 5 }, 'did you mean size?'],
  [
    { databases: { shop: 5 } },
    'databases.shop: found 5, allowed: a map with mode, size or max_clients',
  ],
  [{ roles: { web: { pool_size: 5 } } }, 'mode, size or max_clients, but not "pool_size"'],
  [{ databases: { 'a = host=b': { size: 5 } } }, 'allowed: a name of up to 63 letters'],
  [{ roles: { tenure_pgbouncer: { size: 1 } } }, "other than pgbouncer and Tenure's own"],
])('refuses tenure.pools=%j', (pools, text) => {
  expect(dynamicFaults({}, { tenure: { pools } }, [])).toEqual([expect.stringContaining(text)]);
});

it('refuses tenure.pools in a hand-written cluster', () => {
  const pools = { tenure: { pools: { size: 5 } } };
  expect(accessFaults({}, pools, {})).toEqual([expect.stringContaining('only in a cluster of')]);
  expect([accessFaults(pools, {}, {}), accessFaults({}, pools, { machineAddresses: [] })]).toEqual([
    [],
    [],
  ]);
});
