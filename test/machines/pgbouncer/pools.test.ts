import { expect, it } from 'vitest';
import { accessFaults } from '../../../src/config/access.ts';
import { dynamicFaults } from '../../../src/config/index.ts';
import { maxConnections } from '../../../src/machines/daemon/config.ts';
import { DEFAULT_PORTS, layoutOf } from '../../../src/machines/layout.ts';
import { budgetOf } from '../../../src/machines/pgbouncer/budget.ts';
import { pgbouncerConfig, withPoolFiles } from '../../../src/machines/pgbouncer/config.ts';
import { readSettings } from '../../../src/machines/pgbouncer/ini.ts';
import {
  type PoolFacts,
  poolFiles,
  poolRules,
} from '../../../src/machines/pgbouncer/pool-files.ts';
import { poolSizes } from '../../../src/machines/pgbouncer/pool-sizes.ts';
import type { Machine } from '../../../src/machines/settings.ts';

const machine = { address: '10.0.0.1', layout: layoutOf('/'), ports: DEFAULT_PORTS } as Machine;
const { pgbouncer, pgbouncerDefaults, pgbouncerPools } = machine.layout;
const written = pgbouncerConfig(machine, '');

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
  const server = { maxConnections: 100, reserved: 3, outside: 10 };
  expect([budgetOf(server, 1), budgetOf(server, 3), budgetOf(server, 3, 50)]).toEqual([67, 57, 27]);
  expect([budgetOf(server, 3, 500), budgetOf({ ...server, outside: 70 }, 3)]).toEqual([0, 23]);
});

const READ_ONLY = "connect_query='SET default_transaction_read_only = on'";

async function filesFor(changes: Partial<PoolFacts>, edit = (text: string) => text) {
  const text = withPoolFiles(machine, edit(written));
  const facts: PoolFacts = {
    settings: { mode: 'transaction' },
    logsConnections: false,
    databases: ['shop', 'tenure_pgbouncer'],
    version: '1.24.1',
    own: await readSettings(pgbouncer, text, [pgbouncerDefaults, pgbouncerPools]),
    formerRoles: [],
    listedRoles: [],
    ...changes,
  };
  const poolers = [{ machine: 'db1', pools: [], limits: new Map() }];
  const idle = { budget: 61, own: 'db1', poolers, demand: new Map(), isNew: true };
  const sizes = facts.settings && poolSizes({ ...poolRules(machine, facts), ...idle });
  const files = poolFiles(machine, facts, sizes);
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
  expect(files.defaults).toEqual([
    'pool_mode = transaction',
    'max_client_conn = 1000',
    'server_idle_timeout = 30',
  ]);
  expect(files.pools).toEqual([
    'shop = host=127.0.0.1 port=5000 timezone=UTC pool_size=7 max_db_connections=7',
    `shop_replicas = host=127.0.0.1 port=5001 timezone=UTC ${READ_ONLY} dbname=shop pool_size=1 max_db_connections=1`,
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
  const files = await filesFor({ databases });
  expect(files.pools).toEqual([]);
  expect(files.defaults.slice(2, 4)).toEqual(['default_pool_size = 9', 'max_db_connections = 10']);
});

it("does not limit the operator's entries for such a database", async () => {
  const files = await filesFor({ databases: ['a b'] }, (text) =>
    text.replace(/^\*.*/m, '$&\ncrm = host=other'),
  );
  expect(files.defaults.join()).toMatch(/default_pool_size = 20,server_idle/);
  expect(files.remarks).toEqual([expect.stringContaining('does not limit "a b"')]);
});

it("makes the read route read-only before the operator's own connect_query", async () => {
  const files = await filesFor({}, (text) => text.replace(/^\*.*/m, "$& connect_query='SELECT 1'"));
  expect(files.pools[1]).toContain(
    "connect_query='SET default_transaction_read_only = on; SELECT 1' ",
  );
});

it("leads the entries through the login queue, unless the operator's route goes elsewhere", async () => {
  const { pools, defaults } = await filesFor({ isQueued: true });
  expect(pools).toEqual([
    expect.stringMatching(/^shop = host=127.1.0.1 port=7001 /),
    expect.stringMatching(/^shop_replicas = host=127.2.0.1 port=7001 connect_query/),
    'tenure_probe_queue = host=127.1.0.1 port=7001 dbname=postgres',
  ]);
  expect(defaults).toContain('server_connect_timeout = 120');
  const elsewhere = (text: string) => text.replace('* = host=127.0.0.1', '* = host=10.0.0.9');
  expect((await filesFor({ isQueued: true }, elsewhere)).pools.join()).not.toContain('7001');
});

it('logs connections in spite of the line from init, which applies again afterwards', async () => {
  const text = withPoolFiles(machine, withPoolFiles(machine, written), true);
  expect(text.match(/^(log_connections|%include .*defaults).*/gm)).toEqual([
    'log_connections = 0',
    `%include ${pgbouncerDefaults}`,
  ]);
  expect(withPoolFiles(machine, text, true)).toBe(text);
  expect((await filesFor({ logsConnections: true })).defaults).toContain('log_connections = 1');
});

it('keeps the entries, without their settings, when tenure.pools is removed', async () => {
  expect((await filesFor({ settings: undefined, formerRoles: ['web'] })).pools).toEqual([
    'shop = host=127.0.0.1 port=5000',
    `shop_replicas = host=127.0.0.1 port=5001 ${READ_ONLY} dbname=shop`,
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
