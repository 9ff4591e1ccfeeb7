/** A cluster of `init` with two repositories. Each test continues where the previous one ended. */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type pg from 'pg';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { guarantee } from '../../support/lab/failures.ts';
import { Lab, waitFor } from '../../support/lab/index.ts';
import { Writer } from '../../support/lab/writer.ts';
import { found, OFFSET, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';
import { archiveAll } from '../storage.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const PASSPHRASE = 'words of the second';
const READY = "SELECT count(*)::int FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";

let lab: Lab;
let machine: (name: string) => TestMachine;
let db1: TestMachine;
let db2: TestMachine;
let places: readonly [string, string];
let secrets: string;
let writer: Writer<pg.Client, object> | undefined;

const backup = async (...words: string[]) => succeeded(await db1.ctl('backup', ...words));
const listed = async (repo: string): Promise<Record<string, string>[]> =>
  JSON.parse(await backup('list', '--repo', repo, '-f', 'json'));

/** Waits until the findings on backups and archiving match. */
async function findings(pattern: RegExp): Promise<string> {
  let text = '';
  const matches = async (seen: (text: string) => void) => {
    const all = (await db1.doctor()).findings.filter(({ id }) => /^(backup|archive)\./.test(id));
    text = all.map((one) => `${one.id} ${one.problem} ${one.impact}`).join('\n');
    seen(text);
    return pattern.test(text);
  };
  await waitFor(`findings like ${pattern}`, 150_000, matches, 4000);
  return text;
}

beforeAll(async () => {
  lab = Lab.open();
  machine = siteIn(lab);
  [db1, db2] = [machine('db1'), machine('db2')];
  places = [lab.path('first'), lab.path('second')];
  secrets = join(lab.path('keys'), 'secrets');
  writeFileSync(secrets, `repo1-cipher-pass=other words\nrepo2-cipher-pass=${PASSPHRASE}\n`);
  const token = await found([db1], '--backup-repository', places[0], '--secrets-file', secrets);
  await db1.values('CREATE TABLE orders AS SELECT 0 AS id');
  await db1.edit('-s', `tenure.backup.second.repository=${places[1]}`);
  await db1.admit(token, db2);
});
afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

it('backs up to a second repository after one setting, and verifies both', async () => {
  await waitFor(
    'a verified backup in each',
    200_000,
    async (seen) => {
      const { backups = '' } = await db1.doctor();
      seen(backups);
      return backups.match(/Last verified backup: \d/g)?.length === 2;
    },
    4000,
  );
  expect(await backup('create', '--type', 'incr')).toMatch(
    /Repository 1:.*I created.*Repository 2:.*I created/s,
  );
  expect(await backup('list')).toMatch(/Repository 1:.* incr .*Repository 2:.* incr /s);
});

it("guards the second one's passphrase, and reads the repository with it for another secret", async () => {
  const set = (name: string) => {
    writeFileSync(`${secrets}.new`, `${name}=new\n`);
    return db1.run('secret', 'set', '--secrets-file', `${secrets}.new`);
  };
  expect((await set('repo2-cipher-pass')).text).toContain('cannot be read with another passphrase');
  expect(succeeded(await set('repo2-s3-key'))).not.toContain('fail');
});

it('goes on writing and archiving while the first is down, also after a switchover', async () => {
  writer = new Writer({
    open: () => db1.connect(PORTS.primary),
    close: (client) => void client.end().catch(() => undefined),
    insert: (client, id) => client.query('INSERT INTO orders VALUES ($1)', [id]).then(() => ({})),
    everyMs: 100,
    retryMs: 200,
  });
  renameSync(places[0], `${places[0]}.away`);
  for (const _ of [1, 2, 3]) await archiveAll(db1);
  succeeded(await db1.ctl('switchover', '--candidate', 'db2', '--force'));
  await writer.acknowledges(3);
  await archiveAll(db2);
  expect(await db2.values(READY)).toEqual([0]);
  const text = await findings(/repository-unreadable Repository 1: .*Repository 2 restores/);
  expect(text).not.toMatch(/^\S+ Repository 2|^archive|to repository 2/m);
  const { code, text: output } = await db1.ctl('backup', 'create', '--type', 'incr');
  expect([code, output]).toEqual([1, expect.stringMatching(/I created.*repository 1: /s)]);
  await writer.acknowledges(3);
  await writer.stop();
  await archiveAll(db2);
});

it('copies the missed WAL when it returns, and needs no new backup', async () => {
  renameSync(`${places[0]}.away`, places[0]);
  await findings(/^$/);
  const rows = await listed('1');
  expect(rows.map(({ Type, State }) => `${Type} ${State}`)).toEqual(['full ok', 'incr ok']);
  expect(readFileSync(join(db2.layout.root, 'tenure.log'), 'utf8')).toMatch(
    new RegExp(`^(?!.*${PASSPHRASE}).*copied missing WAL files from repository 2`, 's'),
  );
});

it('does without the second once it is removed', async () => {
  await db1.edit('-s', 'tenure.backup.second=null');
  await expect
    .poll(async () => String(await db2.values('SHOW archive_command')), { timeout: 60_000 })
    .not.toContain('repo2');
  expect(await backup('list')).not.toContain('Repository');
});

it('restores every row from either repository alone', async () => {
  for (const one of [db1, db2]) await one.powerOff();
  const restore = async (name: string, place: string, ...more: string[]) => {
    const copy = machine(name);
    const init = ['init', '--port-offset', String(OFFSET), '--scope', name, '--force'];
    const words = [...init, '--restore-from', place, '--secrets-file', secrets];
    if (more.includes('--repo'))
      expect((await copy.run(...words, ...copy.identity)).text).toContain('add --repo 2');
    await copy.setUp(...words, ...more);
    const rows = await copy.values('SELECT id FROM orders');
    const written = [0, ...(writer?.acknowledged ?? []).map(({ id }) => id)];
    await guarantee('bad restore', async () =>
      expect(rows).toEqual(expect.arrayContaining(written)),
    );
    await copy.powerOff();
  };
  renameSync(places[0], `${places[0]}.away`);
  await restore('two', places[1], '--repo', '2');
  rmSync(places[1], { recursive: true });
  // Its backups are from before the outage, so the rows come from the WAL that was copied.
  await restore('one', `${places[0]}.away`);
});
