/** `join` and the other commands beside a failing clone and an open upgrade. */
import { appendFileSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NEW, OLD, UPGRADE } from '../../ctl/maintenance/upgrade/site.ts';
import { Lab } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { found, siteIn, succeeded, type TestMachine } from '../site.ts';

describe('two machines', { timeout: 300_000 }, () => {
  let lab: Lab;
  let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  let token: string;
  const tryJoin = (machine: TestMachine, through: TestMachine, ...more: string[]) =>
    machine.run('join', through.contact, '--token', token, ...machine.identity, ...more);

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
    token = await found([db1]);
  }, 300_000);
  afterAll(() => lab.close());

  it('refuses a machine without room for the databases', async () => {
    const sparse = join(db1.layout.databases, 'shop/base/1/99999');
    appendFileSync(sparse, '');
    truncateSync(sparse, 8 * 1024 ** 4);
    const { code, text } = await tryJoin(db2, db1, '--dry-run').finally(() => rmSync(sparse));
    expect([code, text]).toEqual([
      1,
      expect.stringMatching(/has \d+ MB free, but .* needs \d+ MB/),
    ]);
  });

  it('gives up a clone that keeps failing, with the cause, and continues later', async () => {
    const passwords = readFileSync(db1.layout.passwords, 'utf8');
    const [, current = ''] = /^replication: (.*)/m.exec(passwords) ?? [];
    await db1.values("ALTER ROLE replicator PASSWORD 'other'");
    await expect(db2.join(db1, token)).rejects.toThrow(/Error: .*password authentication failed/);
    await db2.powerOff();
    await db1.values(`ALTER ROLE replicator PASSWORD '${current.replaceAll('"', '')}'`);
    // With a separate WAL directory, this standby cannot be cloned while it keeps the data for a rollback.
    const config = readFileSync(db2.layout.tenure, 'utf8').replace(
      /^( *- )checkpoint: fast/m,
      `$&\n$1waldir: ${lab.path('wal')}`,
    );
    writeFileSync(db2.layout.tenure, config);
    await db2.powerOn();
    expect(succeeded(await tryJoin(db2, db1))).toContain('db2 is a streaming standby');
  });

  describe(
    'with a standby that keeps the old data',
    needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR'),
    () => {
      const KEEPS = `db2 keeps the data of PostgreSQL ${OLD}`;
      beforeAll(async () => {
        expect(succeeded(await db1.ctl(...UPGRADE))).toContain('db2 is cloned after --finish');
      }, 300_000);

      it('answers a join through that standby with the new version', async () => {
        const { text } = await tryJoin(db3, db2, '--dry-run');
        expect(text).toContain(`Note: Upgraded to PostgreSQL ${NEW}`);
        expect(text).toMatch(new RegExp(`apt install postgresql-${NEW}|This was a dry run`));
      });

      it('leaves it out of a rolling restart', async () => {
        expect(succeeded(await db1.ctl('restart', '--rolling', '--force'))).toContain(KEEPS);
      });

      it('names the upgrade in doctor', async () => {
        expect((await db1.ctl('doctor')).text).toMatch(/failover\.upgrade-open.*--finish/s);
      });

      it('drains and undrains it, and says why it cannot take over', async () => {
        const drain = (name: string) => db1.ctl('drain', name, '--force', '--skip-etcd-check');
        expect((await drain('db1')).text).toContain(KEEPS);
        expect(succeeded(await drain('db2'))).toContain('no rollback');
        expect(succeeded(await db1.ctl('undrain', 'db2'))).toContain(KEEPS);
      });

      it('warns that a rollback empties unlogged tables', async () => {
        expect((await db1.ctl('upgrade', '--rollback', '--dry-run')).text).toContain('Unlogged');
      });

      it('warns before its removal, and can finish without it', async () => {
        expect(succeeded(await db1.run('member', 'remove', 'db2', '--force'))).toContain(
          `Warning: ${KEEPS}`,
        );
        expect((await db1.ctl('upgrade', '--rollback', '--force')).text).toContain('was removed');
        expect(succeeded(await db1.ctl('upgrade', '--finish', '--force'))).not.toContain('returns');
      });
    },
  );
});
