/** Adoptions and rollbacks that depend on the former cluster's store or daemon. */
import { expect, it } from 'vitest';
import type { AdoptionScene } from './adoption-checks.ts';
import { eventually, psql } from './cluster-checks.ts';

export function testSharedEtcd(scene: AdoptionScene): void {
  const urls = (): string => scene.members.map(({ address }) => `http://${address}:2379`).join();
  const key = (name: string): Promise<string> =>
    scene
      .db(1)
      .run(
        `etcdctl --endpoints ${urls()} get --print-value-only /postgresql-common/${scene.version}-main/${name}`,
      );

  it('keeps the keys with --etcd, and leaves them as they were after a rollback', async () => {
    const [servers, config] = [await scene.servers(), JSON.parse(await key('config'))];
    await scene.follow('Adopt the cluster', (command) =>
      command.replace('init --adopt', `$& --etcd ${urls()}`),
    );
    expect(await key('leader')).toBe('db1');
    expect(await scene.db(2).run('echo value | sudo tenurectl secret set example')).toContain(
      'Up to date: db1, db2, db3',
    );
    await scene.follow('Go back');
    await scene.expectFormerInCharge();
    expect(await scene.servers()).toEqual(servers);
    expect(JSON.parse(await key('config'))).toEqual(config);
    expect(await key('tenure/machines')).toBe('');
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
