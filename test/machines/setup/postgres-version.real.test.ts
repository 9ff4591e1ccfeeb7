/** A cluster of `init` on machines with two versions of PostgreSQL, from its set-up to a switchover and a join after an upgrade. */
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { NEW, NEW_BIN_DIR, OLD, UPGRADE } from '../../ctl/maintenance/upgrade/site.ts';
import { Lab, waitFor } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { found, INIT, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';
import { expectUnchanged } from './repeated.ts';

const MAJOR = "SELECT current_setting('server_version_num')::int / 10000";

describe(
  'two versions',
  needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR', { timeout: 400_000 }),
  () => {
    let lab: Lab;
    let [db1, db2, db3, db4] = [] as unknown as [
      TestMachine,
      TestMachine,
      TestMachine,
      TestMachine,
    ];

    beforeAll(() => {
      vi.stubEnv('PATH', `${NEW_BIN_DIR}:${process.env.PATH}`);
      lab = Lab.open();
      const machine = siteIn(lab);
      [db1, db2, db3, db4] = [machine('db1'), machine('db2'), machine('db3'), machine('db4')];
    });
    afterAll(async () => {
      vi.unstubAllEnvs();
      await lab.close();
    });

    it('init names the version that it would take', async () => {
      expect(succeeded(await db1.run(...INIT, ...db1.identity, '--dry-run'))).toContain(
        `Using PostgreSQL ${NEW} `,
      );
    });

    it('init takes the version of its option, and join follows', async () => {
      await found([db1, db2, db3], '--postgres-version', String(OLD));
      expect([await db1.values(MAJOR), await db2.values(MAJOR)]).toEqual([[OLD], [OLD]]);
      const again = await db1.run(...INIT, ...db1.identity, '--postgres-version', String(NEW));
      expect(again.text).toContain('was set up with another --postgres-version');
    });

    it(
      'an upgrade names a rule for RADIUS',
      needs(NEW >= 19, 'an upgrade to PostgreSQL 19'),
      async () => {
        const file = String((await db1.values('SHOW hba_file'))[0]);
        const rules = readFileSync(file, 'utf8');
        writeFileSync(
          file,
          `${rules}host all nobody 127.0.0.1/32 radius radiusservers=127.0.0.1 radiussecrets=x\n`,
        );
        const { text } = await db1
          .ctl(...UPGRADE, '--dry-run')
          .finally(() => writeFileSync(file, rules));
        expect(text).toContain('does not start with the method radius');
      },
    );

    it('the upgraded cluster has its rows and its defaults, and switches over to the standby that has linked', async () => {
      await db1.values('CREATE TABLE t AS SELECT 7 AS n');
      const output = succeeded(await db1.ctl(...UPGRADE));
      expect(output).toContain('Upgrade db3 by hard links');
      expect(output).not.toContain('could not use hard links');
      succeeded(await db1.ctl('upgrade', '--finish', '--force'));
      const unsettled = `SELECT name FROM pg_settings
      WHERE pending_restart OR name = 'max_locks_per_transaction' AND setting <> boot_val`;
      expect([await db1.values(unsettled), await db2.values(unsettled)]).toEqual([[], []]);
      await waitFor(
        'a switchover',
        120_000,
        async () => succeeded(await db1.ctl('switchover', '--candidate', 'db3', '--force')),
        1000,
      );
      expect(
        await db1.values(`${MAJOR} AS major, n, host(inet_server_addr()) FROM t`, PORTS.primary),
      ).toEqual([NEW, 7, db3.address]);
    });

    it('a repeated init accepts the first version and the new one', async () => {
      const again = (version: number) =>
        expectUnchanged(db1, ...INIT, '--postgres-version', String(version));
      expect(await again(OLD)).toContain(`--postgres-version was changed from ${OLD} to ${NEW}`);
      expect(await again(NEW)).not.toContain('Warning');
    });

    it('a machine that joins after the upgrade gets the new version', async () => {
      await db4.join(db2, await db2.newToken());
      expect(await db4.values(`${MAJOR} AS major, n FROM t`)).toEqual([NEW, 7]);
    });
  },
);
