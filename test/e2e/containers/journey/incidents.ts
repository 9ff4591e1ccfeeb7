/** Plants an incident for each runbook that leaves the cluster whole. restore.ts and recover.ts have the others. */
import { expect, it, onTestFinished } from 'vitest';
import { eventually, expectNoLostRow, primaryBehind, psql } from '../cluster-checks.ts';
import { ctl, db, leadFromDb1, NO_LEADER, PATIENTLY, stopWriter, writeThrough } from './cluster.ts';
import { followRunbook } from './runbook.ts';

const DATA = '/var/lib/postgresql/shop';

const seeFailsafeMode = (): Promise<boolean[]> =>
  Promise.all(
    [db(2), db(3)].map(async (one) => {
      const url = `https://${one.address}:8008/health`;
      const body = await one.run(`curl -sS --cacert /etc/tenure/tls/ca.crt ${url}`);
      return JSON.parse(body).failsafe_mode_is_active === true;
    }),
  );

export function incidents(): void {
  it('clients cannot connect', async () => {
    const page = 'incidents/clients-cannot-connect';
    await db(1).run('sudo systemctl stop tenure-haproxy');
    await followRunbook(page, 'Find the cause');
    await db(1).run('sudo systemctl start tenure-haproxy');
    await followRunbook(page, 'The way back');
  });

  it('backups fail', async () => {
    const page = 'incidents/backups-fail';
    const mode = await db(1).run('stat -c %a /mnt/backups; sudo chmod 0 /mnt/backups');
    try {
      await psql(db(1), 'CREATE TABLE unarchived (); SELECT pg_switch_wal()');
      await followRunbook(page, 'Find the cause');
    } finally {
      await db(1).run(`sudo chmod ${mode} /mnt/backups`);
    }
    await followRunbook(page, 'The way back');
  });

  it('a standby is not streaming', async () => {
    const page = 'incidents/standby-not-streaming';
    await db(2).run(`sudo systemctl stop tenure@main; sudo rm ${DATA}/global/pg_filenode.map
      sudo systemctl start tenure@main`);
    await followRunbook(page, 'Find the cause');
    await followRunbook(page, 'Clone it again');
    await followRunbook(page, 'The way back');
  });

  it('etcd is down, and the primary accepts writes meanwhile', async () => {
    const page = 'incidents/etcd-down';
    const writer = await writeThrough(db(3), 'without_etcd');
    onTestFinished(stopWriter);
    for (const number of [2, 3]) await db(number).run('sudo systemctl stop tenure-etcd');
    await followRunbook(page, 'Find the cause');
    await writer.acknowledges(20);
    await expect.poll(seeFailsafeMode, PATIENTLY).toEqual([true, true]);
    await followRunbook(page, 'Start etcd');
    await followRunbook(page, 'Start etcd', { playedBy: ['db2', 'db3'] });
    await followRunbook(page, 'The way back');
    await expectNoLostRow(db(3), writer);
  });

  it('a failover happened, because a machine is lost', async () => {
    const [failover, lost] = ['incidents/failover-happened', 'incidents/machine-lost'];
    await leadFromDb1();
    // The standbys make no takeover within one ttl of the outage above.
    await expect.poll(seeFailsafeMode, PATIENTLY).toEqual([false, false]);
    await db(1).cutPower();
    await eventually(db(2), 'sudo tenurectl list', /db[23] .* Leader/);
    const winner = /(db[23]) .* Leader/.exec(await ctl(2, 'list'))?.[1] ?? '';
    await followRunbook(failover, 'Find the cause', { playedBy: ['db2', winner] });
    await followRunbook(lost, 'Find the cause');
    await db(1).powerOn();
    await followRunbook(lost, 'Start the daemon');
    await followRunbook(failover, 'The way back', { playedBy: ['db2', winner] });
    await followRunbook(lost, 'The way back');
    await leadFromDb1();
  });

  it('writes have stopped', async () => {
    const page = 'incidents/writes-stopped';
    // The pause prevents the automatic failover.
    await ctl(1, 'pause --wait');
    try {
      await db(1).run(`sudo -iu postgres /usr/lib/postgresql/*/bin/pg_ctl -D ${DATA} stop`);
      await eventually(db(2), 'sudo tenurectl list', NO_LEADER);
      await followRunbook(page, 'Find the cause');
      expect(await ctl(2, 'why')).not.toContain('an election follows');
      await followRunbook(page, 'Force a failover');
      await expect.poll(() => primaryBehind(db(3)), PATIENTLY).toBe(db(2).address);
    } finally {
      await ctl(1, 'resume --wait');
    }
  });
}
