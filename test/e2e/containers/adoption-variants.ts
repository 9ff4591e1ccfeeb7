/** Adoptions and rollbacks that depend on the former cluster's store or daemon. */
import { expect, it } from 'vitest';
import type { AdoptionScene } from './adoption-checks.ts';
import { SCOPE, startStoreReaders, TLS } from './autobase.ts';
import { eventually, psql } from './cluster-checks.ts';

export function testSharedEtcd(scene: AdoptionScene): void {
  const urls = (): string => scene.members.map(({ address }) => `https://${address}:2379`).join();
  const login = (prefix: string): string =>
    `--${prefix}cacert ${TLS.ca} --${prefix}cert ${TLS.cert} --${prefix}key ${TLS.key}`;
  const init = (): string => `init --adopt --etcd ${urls()} ${login('etcd-')}`;
  const key = (name: string): Promise<string> =>
    scene
      .db(1)
      .run(
        `sudo etcdctl --endpoints ${urls()} ${login('')} get --print-value-only /service/${SCOPE}/${name}`,
      );

  it("refuses --etcd while confd takes the checks' port from api_url", async () => {
    const db1 = scene.db(1);
    await startStoreReaders(db1);
    const { output } = await db1.type(`sudo tenurectl ${init()} --dry-run`);
    expect(output).toMatch(
      /Obstacles\n.*haproxy.tmpl uses api_url.*check port 8008.*\nError: 1 problem/,
    );
    await db1.run(
      "sudo sed -i 's/check port .*/check port 8008/' /etc/confd/templates/haproxy.tmpl",
    );
  });

  it('keeps the keys with --etcd, and leaves them as they were after a rollback', async () => {
    const config = JSON.parse(await key('config'));
    const leader = await scene.settle();
    await scene.follow('Adopt the cluster', (command) => command.replace('init --adopt', init()));
    // vip-manager goes on. It asks only the REST API, and so is no obstacle without --etcd either.
    await scene.db(1).run('sudo systemctl stop confd');
    expect(await key('leader')).toBe(leader);
    const db2 = scene.db(2);
    expect(await db2.run('echo value | sudo tenurectl secret set example')).toContain(
      'Up to date: db1, db2, db3',
    );
    // Tenure's read of etcd fails, and patronictl finds a leader and no pause.
    const certificate = '/etc/tenure/tls/etcd-cert.pem';
    const { output } = await db2.type(`sudo mv ${certificate} ${certificate}.away
      sudo tenurectl adopt --rollback --force; sudo mv ${certificate}.away ${certificate}`);
    expect(output).toContain('the cluster has not returned to Patroni');
    expect(await scene.status(db2)).toMatchObject({ tenure: {} });
    // A restarted primary reads pg_hba.conf through a link in Tenure's state directory, which the rollback must keep.
    await db2.run(`sudo tenurectl restart --force ${SCOPE} ${leader}`);
    expect(await psql(await scene.primary(), 'SHOW hba_file')).toContain('tenure-hba');
    const servers = await scene.servers();
    await scene.follow('Go back');
    await scene.expectFormerInCharge();
    expect(await scene.servers()).toEqual(servers);
    expect(JSON.parse(await key('config'))).toEqual(config);
    expect(await key('tenure/machines')).toBe('');
  });
}

/** Begins with an adopted cluster that had no archive, and whose primary has changed under Tenure. */
export function testChangesBeforeRollback(scene: AdoptionScene): void {
  it("goes back to Patroni's last leader after backups were turned on, and leaves no WAL piling up", async () => {
    const db1 = scene.db(1);
    await db1.run(`sudo -u postgres mkdir /mnt/backups/trial &&
      sudo tenurectl edit-config --force -s tenure.backup.repository=/mnt/backups/trial`);
    await eventually(db1, 'sudo tenurectl list', /(archive_mode[\s\S]*){3}/);
    await db1.run(`sudo tenurectl restart --pending --force ${SCOPE}`);
    const primary = await scene.primary();
    expect(await psql(primary, 'SHOW archive_mode')).toBe('on');

    await psql(primary, 'ALTER ROLE replicator NOLOGIN');
    const refused = await db1.type('sudo tenurectl adopt --rollback --force');
    await psql(primary, 'ALTER ROLE replicator LOGIN');
    expect(refused.output).toMatch(/could not log in .*"replicator"[\s\S]*Nothing was changed/);

    await scene.follow('Go back');
    expect(scene.tutorial.transcript.slice(-3).join()).toMatch(
      /gets archive_command=[\s\S]*keeps its present .*archive_mode/,
    );
    await scene.expectFormerInCharge();
    const leader = await scene.primary();
    expect(scene.tutorial.transcript.at(-3)).toContain(`First, ${leader.name} becomes the primary`);
    const file = await psql(leader, 'SELECT pg_walfile_name(pg_switch_wal())');
    const archived = () =>
      psql(leader, `SELECT last_archived_wal >= '${file}' FROM pg_stat_archiver`);
    await expect.poll(archived, { timeout: 30_000, interval: 1000 }).toBe('t');
  });
}

/** Begins with an adopted cluster. */
export function testAutobaseLeftovers(scene: AdoptionScene): void {
  it("leads no command to Patroni's store", async () => {
    const db2 = scene.db(2);
    expect(await db2.run('sudo -i tenurectl list')).toMatch(
      /ignores Patroni's PATRONICTL_CONFIG_FILE[\s\S]*db3 .*streaming/,
    );
    const variables = `DCS_URL=etcd3://${db2.address}:2379 PATRONI_ETCD3_HOSTS=${db2.address}:2379`;
    expect(await db2.run(`sudo env ${variables} tenurectl list`)).toMatch(/db3 .*streaming/);
    expect(await db2.type(`sudo tenurectl -c ${scene.file} edit-config --force -s ttl=40`)).toEqual(
      {
        code: 1,
        output: expect.stringContaining('names the store from before the adoption'),
      },
    );
  });

  it("lets edit-config change PostgreSQL's certificate", async () => {
    await scene.db(1).run(`sudo tenurectl edit-config --force -p ssl_cert_file=${TLS.renewed}`);
    for (const one of scene.members)
      await expect
        .poll(() => psql(one, 'SHOW ssl_cert_file'), { timeout: 30_000 })
        .toBe(TLS.renewed);
  });
}

/** Begins with an adopted cluster, whose primary is db1. */
export function testZooKeeper(scene: AdoptionScene): void {
  it('keeps the certificate, the tags, the callback and its variables', async () => {
    const db2 = scene.db(2);
    await db2.run('sudo tenurectl edit-config --force -s synchronous_mode=quorum');
    await eventually(db2, 'sudo tenurectl switchover --force --candidate db2', /Successfully/);
    await eventually(db2, 'sudo tail -n 1 /var/lib/postgresql/roles', /^primary north$/);
    const verified = `host=shop hostaddr=${db2.address} sslmode=verify-full sslrootcert=/etc/ssl/shop.pem password=${scene.login().password}`;
    expect(await db2.run(`sudo -iu postgres psql '${verified}' -Atc 'SELECT 1'`)).toBe('1');
    expect(await scene.status(db2)).toMatchObject({ tags: { rack: 'db2' } });
    await scene.settle();
  });

  it('refuses to go back while ZooKeeper is down', async () => {
    await scene.db(9).run('sudo systemctl kill -s STOP zookeeper');
    const { output } = await scene.db(1).type('sudo tenurectl adopt --rollback --force');
    await scene.db(9).run('sudo systemctl kill -s CONT zookeeper');
    expect(output).toMatch(/the former store must run[\s\S]*Nothing was changed/);
  });

  it("goes back to Patroni's last leader and its mode", async () => {
    // That leader is no synchronous standby, and so no candidate for a plain switchover.
    await scene
      .db(3)
      .run(
        "sudo sed -i '/^  rack:/a\\  sync_priority: 2' /etc/tenure/main.yml && sudo systemctl reload tenure@main",
      );
    await scene.db(3).run('sudo tenurectl edit-config --force -s synchronous_mode=true');
    await eventually(scene.db(3), 'sudo tenurectl list', /db1 .*Replica[\s\S]*db3 .*Sync Standby/);
    await scene.follow('Go back');
    await scene.expectFormerInCharge();
    expect(await scene.settle()).toBe('db1');
    expect(await psql(scene.db(1), 'SHOW synchronous_standby_names')).toMatch(/^"?db[23]"?$/);
    await scene.expectSubscriberHasAll();
  });
}

export function testHandWrittenFiles(scene: AdoptionScene): void {
  const file = (): Promise<string> => scene.db(1).run(`sudo cat ${scene.file}`);
  let written = '';

  it('adopts the cluster with its tokens', async () => {
    const servers = await scene.servers();
    written = await file();
    await scene.db(1).run(`${scene.ctl} token create alice --role viewer`);
    await scene.follow('Adopt the cluster');
    expect(await scene.servers()).toEqual(servers);
    expect(await scene.db(2).run('sudo tenurectl token list')).toContain('alice');
  });

  it('goes back after a failover, to daemons that fail over again', async () => {
    await eventually(scene.db(1), 'sudo tenurectl list', /Sync Standby/);
    await scene.db(1).cutPower();
    await scene.expectAllRows();
    await scene.db(1).powerOn();
    const primary = await scene.primary();
    await scene.follow('Go back');
    await scene.expectFormerInCharge();
    expect(await file()).toBe(written);
    await eventually(primary, `${scene.ctl} list`, /Sync Standby/);
    await primary.cutPower();
    await scene.expectAllRows();
  });
}
