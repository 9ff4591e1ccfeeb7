/** Secrets and backups are added to a running cluster of `init`. Each test continues where the previous one ended. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { RCLONE, SECRETS } from '../../backup/object-storage.ts';
import { Lab } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { found, siteIn, succeeded, type TestMachine } from '../site.ts';
import { archiveAll, BUCKET, NO_SCHEDULE, startStorage } from '../storage.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });
const POLL = { timeout: 60_000, interval: 500 };

describe('backups to S3', needs(Boolean(RCLONE), 'rclone'), () => {
  let lab: Lab;
  let db1: TestMachine;
  let db2: TestMachine;
  let storage: Awaited<ReturnType<typeof startStorage>>;
  let token: string;
  const edit = (...args: string[]) => db1.ctl('edit-config', '--force', ...args);
  const set = (name: string, value: string, ...more: string[]) => {
    writeFileSync(join(lab.folder, 'value'), value);
    return db1.run('secret', 'set', name, '--file', join(lab.folder, 'value'), ...more);
  };
  const secretOn = ({ layout }: TestMachine, name: string) =>
    readFileSync(join(layout.secrets, name), 'utf8');

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2] = [machine('db1'), machine('db2')];
    storage = await startStorage(lab);
    token = await found([db1]);
  });
  afterAll(() => lab.close());

  it('refuses a key in /config without repeating it', async () => {
    const { code, text } = await edit('-s', 'tenure.backup.options.repo1-s3-key=hunter2');
    expect(code).toBe(1);
    expect(text).toMatch(/^(?!.*hunter2).*tenurectl secret set repo1-s3-key/s);
  });

  it('turns them on, and names the member that lacks the keys', async () => {
    const options = storage.options.flatMap((one) => ['-s', `tenure.backup.options.${one}`]);
    const text = succeeded(
      await edit('-s', `tenure.backup.repository=${BUCKET}`, ...options, ...NO_SCHEDULE),
    );
    expect(text).toMatch(/db1.*requires option: repo1-s3-key.*restart --rolling/s);
    expect((await db1.ctl('doctor')).text).toMatch(/db1 cannot archive.*repo1-s3-key/);
    expect(
      succeeded(await db1.run('secret', 'set', '--secrets-file', storage.secretsFile)),
    ).toContain('Up to date: db1.');
    succeeded(await db1.ctl('restart', 'shop', '--pending', '--force'));
    expect(succeeded(await db1.ctl('backup', 'create'))).toMatch(/^(?!.*Warning).*created on db1/s);
    expect(readFileSync(join(storage.folder, 'backup/shop/backup.info'), 'latin1')).toMatch(
      /^Salted__/,
    );
  });

  it('builds a machine that joins from the repository, and archives there after a switchover', async () => {
    succeeded(await edit('-s', 'tenure.backup.create_replicas=true'));
    await db2.join(db1, token);
    expect(readFileSync(join(db2.layout.root, 'tenure.log'), 'utf8')).toMatch(
      /^(?!.*pg_basebackup).*pgbackrest/s,
    );
    succeeded(await db1.ctl('switchover', '--candidate', 'db2', '--force'));
    await archiveAll(db2);
    expect(succeeded(await db2.ctl('backup', 'list'))).toContain(' full ');
  });

  it('refuses a wrong key and another passphrase', async () => {
    expect((await set('repo1-s3-key-secret', 'wrong')).text).toContain('archiving would fail');
    expect((await set('repo1-cipher-pass', 'other')).text).toContain(
      'cannot be read with another passphrase',
    );
    expect((await db1.run('secret', 'remove', 'repo1-cipher-pass')).code).toBe(1);
    expect(secretOn(db2, 'repo1-s3-key-secret')).toBe(SECRETS['s3-secret']);
  });

  it('keeps a replaced passphrase, also on a machine whose service was down', async () => {
    await db2.stop('serve-machine');
    const text = succeeded(await set('repo1-cipher-pass', 'other words', '--force'));
    expect(text).toContain('db2 does not answer');
    await db2.start('serve-machine');
    await expect.poll(() => secretOn(db2, 'repo1-cipher-pass'), POLL).toBe('other words');
    expect(secretOn(db2, /former-[\w-]+/.exec(text)?.[0] ?? '')).toBe(SECRETS['backup-passphrase']);
  });

  it('moves to another repository without a restart, and takes the first backup there', async () => {
    const directory = lab.path('mounted');
    succeeded(await edit('-s', `tenure.backup={repository: ${directory}, schedule: {verify: 0}}`));
    await expect
      .poll(() => existsSync(join(directory, 'backup/shop/latest')), { ...POLL, timeout: 150_000 })
      .toBe(true);
  });

  it('turns them off, and has logged no secret', async () => {
    succeeded(await edit('-s', 'tenure.backup=null'));
    expect((await db1.ctl('backup', 'create')).text).toContain('backups were turned off');
    const logs = [db1, db2].map(
      (one) => one.logs() + readFileSync(join(one.layout.root, 'tenure.log'), 'utf8'),
    );
    expect(Object.values(SECRETS).filter((value) => logs.join().includes(value))).toEqual([]);
  });
});
