/** Trial starts beside a running server. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type TrialSettings, trialStart } from '../../../src/postgres/conf/trial-start.ts';
import { type Node, PostgresLab, primary } from '../lab.ts';

const lab = new PostgresLab();
let node: Node;
beforeAll(async () => {
  node = await primary(lab, 'a');
});
afterAll(async () => await lab.close());

const trial = (settings: Partial<TrialSettings>) =>
  trialStart(node.postgres.parts, {
    parameters: {},
    recoveryConf: {},
    pgHba: null,
    pgIdent: null,
    ...settings,
  });

test('passes valid settings, and leaves the server and its directory alone', async () => {
  writeFileSync(join(node.dataDir, 'admins'), 'alice\n');
  const state = () => [
    readdirSync(node.dataDir),
    readFileSync(join(node.dataDir, 'postmaster.pid')),
  ];
  const before = state();
  const parameters = {
    shared_preload_libraries: 'pg_stat_statements, auto_explain',
    logging_collector: 'on',
    max_connections: '2000',
    wal_level: 'logical',
    track_commit_timestamp: 'on',
    dynamic_shared_memory_type: 'mmap',
    'my.own': "it's",
  };
  const pgHba = ['local all @admins peer', 'hostssl all all all md5'];
  expect(await trial({ parameters, pgHba })).toEqual({ rejected: new Map(), failures: [] });
  expect(state()).toEqual(before);
  expect(await lab.ask(node, 'SHOW logging_collector')).toEqual([{ logging_collector: 'off' }]);
});

test.each<[Record<string, string>, RegExp]>([
  [{ shared_preload_libraries: 'nothing' }, /"nothing" is not installed/],
  [{ session_preload_libraries: 'nothing' }, /"nothing" is not installed/],
  [{ shared_buffers: '7TB' }, /MB of shared memory, and the machine has/],
  [{ shared_buffers: '7TB', huge_pages: 'on' }, /vm.nr_hugepages/],
  [{ max_connections: '200000', max_locks_per_transaction: '200000' }, /shared memory/],
  [{ superuser_reserved_connections: '200' }, /must be less than/],
  [{ ssl: 'on' }, /could not load server certificate/],
  [{ hba_file: 'missing.conf' }, /missing.conf/],
  [{ unix_socket_group: 'no-such-group' }, /no-such-group/],
  [{ logging_collector: 'on', log_directory: 'a/b/c' }, /cannot write to a\/b\/c/],
])('finds that the server cannot run with %o', async (parameters, cause) => {
  expect((await trial({ parameters })).failures).toEqual([expect.stringMatching(cause)]);
});

test('names each invalid parameter', async () => {
  const invalid = {
    lc_time: 'xx_XX',
    lc_messages: 'xx_XX',
    wrok_mem: '1',
    'auto_explain.log_format': 'x',
  };
  const { rejected } = await trial({
    parameters: { ...invalid, shared_preload_libraries: 'auto_explain' },
  });
  expect([...rejected.keys()].sort()).toEqual(Object.keys(invalid).sort());
});

test('accepts a parameter that a library checks against max_worker_processes', async () => {
  const parameters = {
    shared_preload_libraries: 'pg_cron',
    'cron.use_background_workers': 'on',
    'cron.max_running_jobs': '5',
  };
  expect(await trial({ parameters })).toEqual({ rejected: new Map(), failures: [] });
});

test('names the invalid lines of pg_hba and pg_ident', async () => {
  expect(
    (await trial({ pgHba: ['local all all peer', 'host all all all scram'] })).failures,
  ).toEqual(['line 2 of pg_hba is invalid: invalid authentication method "scram"']);
  expect((await trial({ pgIdent: ['a b'] })).failures).toEqual([
    expect.stringContaining('line 1 of pg_ident'),
  ]);
});
