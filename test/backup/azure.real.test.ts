/** A repository at `azure://`, in Microsoft's emulator. Each test continues where the previous one ended. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { found, OFFSET, siteIn, succeeded, type TestMachine } from '../machines/site.ts';
import { archiveAll, NO_SCHEDULE } from '../machines/storage.ts';
import { guarantee, Lab } from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';
import { ACCOUNT, AZURITE, type Emulator, KEY, startAzurite } from './azurite.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });
const REPOSITORY = 'azure://example-backups/postgres';

describe('backups to Azure', needs(Boolean(AZURITE), 'Azurite'), () => {
  let lab: Lab;
  let [db1, copy] = [] as unknown as [TestMachine, TestMachine];
  let emulator: Emulator;

  function secretsFile(key: string): string[] {
    const file = join(lab.folder, 'secrets.txt');
    const lines = [
      `repo1-azure-account=${ACCOUNT}`,
      `repo1-azure-key=${key}`,
      'repo1-cipher-pass=passphrase of the repository',
      `repo1-storage-ca-file=${emulator.caFile}`,
    ];
    writeFileSync(file, `${lines.join('\n')}\n`);
    return ['--secrets-file', file];
  }

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, copy] = [machine('db1'), machine('copy')];
    [emulator] = await Promise.all([startAzurite(lab, 'example-backups'), found([db1])]);
    await db1.values('CREATE TABLE orders AS SELECT 1 AS id');
  });
  afterAll(() => lab.close());

  it('are turned on, taken and verified', async () => {
    succeeded(await db1.run('secret', 'set', ...secretsFile(KEY)));
    const options = emulator.options.flatMap((one) => ['-s', `tenure.backup.options.${one}`]);
    await db1.edit('-s', `tenure.backup.repository=${REPOSITORY}`, ...options, ...NO_SCHEDULE);
    succeeded(await db1.ctl('restart', 'shop', '--pending', '--force'));
    expect(succeeded(await db1.ctl('backup', 'create'))).toMatch(/^(?!.*Warning).*created on db1/s);
    await db1.values('INSERT INTO orders VALUES (2)');
    await archiveAll(db1);
    succeeded(await db1.ctl('backup', 'verify'));
    expect(succeeded(await db1.ctl('backup', 'list'))).toMatch(/ full .*Restore window/s);
  });

  it('keep their key when a wrong one is offered', async () => {
    const wrong = Buffer.from('another key').toString('base64');
    const { code, text } = await db1.run('secret', 'set', ...secretsFile(wrong));
    expect(text).toContain('archiving would fail');
    expect(text).not.toContain(wrong);
    expect(code).toBe(1);
  });

  it('restore the backup and the archived WAL on a new machine', async () => {
    await db1.powerOff();
    await copy.setUp(
      ...['init', '--port-offset', String(OFFSET), '--restore-from', REPOSITORY, '--force'],
      ...secretsFile(KEY),
      ...emulator.options.flatMap((one) => ['--backup-option', one]),
    );
    const rows = await copy.values('SELECT id FROM orders ORDER BY id');
    await guarantee('bad restore', async () => expect(rows).toEqual([1, 2]));
    await archiveAll(copy);
  });
});
