/** Both sites archive to one repository, and the first goes on through a failover after the second was promoted. */
import { globSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { guarantee, Lab, waitFor } from '../../support/lab/index.ts';
import { canCreateNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';
import { found, succeeded, type TestMachine } from '../site.ts';
import { NO_SCHEDULE } from '../storage.ts';
import { isWritable, twoSites, valuesOn } from './distant-sites.ts';
import { siteFindings } from './guide.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const POLL = { timeout: 90_000, interval: 500 };

describe('two cut-off sites', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  let lab: Lab;
  let link: Awaited<ReturnType<typeof twoSites>>;
  let [db1, db2, dr1] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  let repository: string;

  const stored = (pattern: string) => globSync(pattern, { cwd: repository });
  const notes = (machine: TestMachine) => valuesOn(machine, 'SELECT note FROM t ORDER BY note');
  /** Writes a row, waits until it is archived, and returns its timeline. */
  const archived = async (machine: TestMachine, note: string) => {
    await valuesOn(machine, `INSERT INTO t VALUES ('${note}')`);
    const file = String((await valuesOn(machine, 'SELECT pg_walfile_name(pg_switch_wal())'))[0]);
    await expect.poll(() => stored(`archive/shop/*/*/${file}*`).length, POLL).toBe(1);
    return Number.parseInt(file.slice(0, 8), 16);
  };

  beforeAll(async () => {
    lab = Lab.open();
    link = await twoSites(lab, { db1: '10.0.0.11', db2: '10.0.0.12', dr1: '10.0.1.11' });
    [db1, db2, dr1] = [link.machine('db1'), link.machine('db2'), link.machine('dr1')];
    repository = lab.path('repository');
    await found([db1, db2], '--backup-repository', repository);
    await valuesOn(db1, 'CREATE TABLE t (note text)');
    const token = await db1.newToken();
    await dr1.setUp('init', '--standby-of', db1.contact, '--token', token, '--scope', 'west');
    await waitFor('a backup', POLL.timeout, () => stored('backup/shop/latest').length > 0);
    await db1.edit(...NO_SCHEDULE);
  });
  afterAll(() => lab.close());

  it('keep to their own timelines, and a restore follows the promoted one', async () => {
    await expect.poll(() => siteFindings(dr1), POLL).toEqual([]);
    await link.cut();
    succeeded(await dr1.ctl('promote-cluster', '--force'));
    const promoted = await archived(dr1, 'west');
    await expect.poll(() => stored('archive/shop/*/*.history').length, POLL).toBe(promoted - 1);

    await archived(db1, 'shop on 1');
    await db1.stop('main.yml');
    await expect.poll(() => isWritable(db2), POLL).toBe(true);
    await db1.start('main.yml');
    await guarantee('bad restore', async () => expect(await archived(db2, 'shop on 2')).toBe(2));
    // The second promotion copies the history of timeline 2, of which the archive has only a stub.
    await expect.poll(() => notes(db1), POLL).toContain('shop on 2');
    await expect
      .poll(async () => (await db2.ctl('switchover', '--force')).text, POLL)
      .toContain('Successfully');
    expect(await archived(db1, 'shop on 3')).toBe(3);
    await expect.poll(() => notes(db2), POLL).toContain('shop on 3');

    await link.mend();
    await expect
      .poll(async () => (await db1.ctl('rejoin-site', '--force')).text, POLL)
      .toContain('streams from west');
    await expect.poll(() => notes(db1), POLL).toEqual(['west']);
    await guarantee('bad restore', async () =>
      expect(succeeded(await dr1.ctl('backup', 'verify'))).not.toContain('another server'),
    );
  });
});
