/** A cluster with the edited files of release d07aee3a gets a new machine, and then moves its settings into /config. */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { OWN_SETTINGS } from '../../../src/machines/daemon/own-settings.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { askMachine } from '../../../src/machines/protocol.ts';
import { readMachine, readPasswords } from '../../../src/machines/settings.ts';
import { ensureRequest, issue } from '../../../src/machines/tls/certificates.ts';
import { Lab } from '../../support/lab/index.ts';
import { earlierMainFile } from '../earlier-files.ts';
import { INIT, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';

const WAIT = { timeout: 60_000, interval: 500 };
const REJECTED = "SELECT count(*)::int FROM pg_hba_file_rules WHERE user_name = '{bob}'";
const IN_FORCE = `SELECT name || '=' || setting || ' ' || pending_restart FROM pg_settings WHERE name <> 'synchronous_standby_names'
  UNION ALL SELECT r::text FROM pg_hba_file_rules r UNION ALL SELECT pg_postmaster_start_time()::text`;

let lab: Lab;
let db1: TestMachine;
let db2: TestMachine;
let token: string;
let passphrase: string;

const migrate = (...args: string[]) =>
  db2.run('migrate-config', '--force', '--timeout', '60', ...args);
const onBoth = (sql: string) => Promise.all([db1.values(sql), db2.values(sql)]);

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2] = [machine('db1'), machine('db2')];
  const { layout } = db1;
  succeeded(await db1.run(...INIT, ...db1.identity));
  passphrase = join(layout.etc, 'passphrase');
  writeFileSync(passphrase, 'sesame\n', { mode: 0o600 });
  mkdirSync(lab.path('backups'), { recursive: true });
  const edits = {
    hba: ['- host all bob all reject # Bob has left'],
    parameters: ['random_page_cost: 1.1', 'jit: off'],
    tenure: [
      'backup:',
      `  repository: ${lab.path('backups')}`,
      '  schedule: {full: 0, incremental: 0, verify: 0}',
      '  options: {repo1-cipher-type: aes-256-cbc}',
      `  option_files: {repo1-cipher-pass: ${passphrase}}`,
    ],
  };
  writeFileSync(
    layout.tenure,
    earlierMainFile(await readMachine(layout), await readPasswords(layout), edits),
  );
  token = tokenIn(await db1.setUp(...INIT));
  succeeded(await db1.ctl('edit-config', '--force', '-s', 'tenure=null'));
});
afterAll(() => lab.close());

it('gives a joining machine the rules and the backups of the others', async () => {
  expect(
    succeeded(await db2.run('join', db1.contact, '--token', token, ...db2.identity)),
  ).toContain('run tenurectl migrate-config');
  const { tenure } = db2.layout;
  writeFileSync(
    tenure,
    readFileSync(tenure, 'utf8').replace('random_page_cost: "1.1"', 'random_page_cost: 2'),
  );
  await db2.join(db1, token);
  expect(await onBoth(REJECTED)).toEqual([[1], [1]]);
  expect(await onBoth('SHOW archive_mode')).toEqual([['on'], ['on']]);
  expect((await db1.ctl('doctor')).text).toContain('tenurectl migrate-config');
});

it('shows its settings only to a registered database machine', async () => {
  const layout = { ...layoutOf(lab.path('former')), caCert: db1.layout.caCert };
  mkdirSync(layout.tls, { recursive: true });
  const former = {
    ...(await readMachine(db2.layout)),
    layout,
    request: await ensureRequest(layout),
  };
  writeFileSync(layout.cert, await issue(db1.layout, former, 600));
  const request = { ...OWN_SETTINGS, timeoutMs: 20_000 };
  expect(await askMachine(former, db1.address, request, {})).toMatchObject({
    why: expect.stringContaining('needs the key'),
  });
});

it('refuses while a machine does not answer', async () => {
  await db1.stop('serve-machine');
  expect(await migrate()).toEqual({
    code: 1,
    text: expect.stringMatching(/db1 does not answer.*Nothing was changed/),
  });
  await db1.start('serve-machine');
  await expect
    .poll(async () => (await migrate('--dry-run')).text, WAIT)
    .toMatch(/random_page_cost\n +db1: 1.1\n +db2: 2\n/);
});

it('moves the shared settings without changing a server, which keeps archiving', async () => {
  const before = await onBoth(IN_FORCE);
  const text = succeeded(await migrate());
  expect(await onBoth(IN_FORCE)).toEqual(before);
  const config = succeeded(await db1.ctl('show-config'));
  expect(config).toMatch(/bob.*repo1-cipher-type/s);
  expect(config + text).not.toContain('sesame');
  rmSync(passphrase);
  await db1.values('CREATE TABLE t ()');
  const [file] = await db1.values('SELECT pg_walfile_name(pg_switch_wal())');
  await expect
    .poll(() => db1.values(`SELECT last_archived_wal >= '${file}' FROM pg_stat_archiver`), WAIT)
    .toEqual([true]);
  expect((await db1.ctl('doctor')).text).not.toContain('tenurectl migrate-config');
});

it('lets edit-config change what was moved, and --unify end a difference', async () => {
  const args = ['-p', 'work_mem=64MB', '--remove', 'postgresql.pg_hba=host all bob all reject'];
  expect(succeeded(await db1.ctl('edit-config', '--force', ...args))).toContain(
    'Applied on db1, db2',
  );
  expect(await onBoth('SHOW work_mem')).toEqual([['64MB'], ['64MB']]);
  expect(await onBoth(REJECTED)).toEqual([[0], [0]]);
  succeeded(await migrate('--unify', 'postgresql.parameters.random_page_cost=db2'));
  await expect.poll(() => onBoth('SHOW random_page_cost'), WAIT).toEqual([['2'], ['2']]);
});
