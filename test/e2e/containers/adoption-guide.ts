/** The sections of "Migrating from Patroni", and the features that an adopted cluster gets. */
import { expect, it } from 'vitest';
import { query } from '../../support/lab/index.ts';
import { expectSafeDefaults, type Member } from '../defaults/checks.ts';
import { type AdoptionScene, PATIENTLY } from './adoption-checks.ts';
import { eventually, psql } from './cluster-checks.ts';
import type { Machine } from './machines.ts';

export function testTheRefusal(scene: AdoptionScene): void {
  it('names all obstacles at once', async () => {
    await scene.db(1).run(`${scene.ctl} pause --wait`);
    await scene.db(3).run(`sudo systemctl stop ${scene.unit}`);
    const { code, output } = await scene.db(2).type('sudo tenurectl init --adopt');
    await scene.db(3).run(`sudo systemctl start ${scene.unit}`);
    await scene.db(1).run(`${scene.ctl} resume --wait`);
    expect(output).toMatch(
      /Obstacles\n.*is paused; run patronictl resume\n.*db3 does not answer[\s\S]*nothing was changed/,
    );
    expect(code).toBe(1);
    await eventually(scene.db(1), 'sudo tenurectl init --adopt --dry-run', /Obstacles: none/);
  });
}

export function testTheAdoption(scene: AdoptionScene): void {
  it('reports, and changes nothing', async () => {
    await scene.subscribe();
    await (await scene.primary()).run('sudo -iu postgres pgbackrest --stanza=shop backup');
    const files = () => scene.db(1).type('sudo ls -AR /etc/tenure /etc/systemd/system');
    const before = await files();
    await scene.follow('Read the report');
    expect(scene.tutorial.transcript.at(-1)).toMatch(
      /db3 .*Patroni [34][\s\S]*steady \(logical\)[\s\S]*failover is off/,
    );
    expect(await files()).toEqual(before);
  });

  it('adopts the cluster without a restart, a failed write or a change of its mode', async () => {
    const before = await scene.servers();
    const config = async (auth = '') =>
      (await scene.request(scene.db(1), 'config', { auth })).json() as Promise<{
        postgresql: object;
      }>;
    const { postgresql, ...settings } = await config();
    const failed = scene.writer.unknown.length;
    // Autobase's checks of these ports have a condition on the lag, and a failed one closes the sessions.
    const ports = scene.isAutobase ? [5001, 5003] : [];
    const readers = await Promise.all(ports.map((port) => scene.reader(port)));
    await scene.follow('Adopt the cluster');
    for (const reader of readers) await reader.query('SELECT 1').finally(() => reader.end());
    expect(scene.writer.unknown).toHaveLength(failed);
    expect(await scene.servers()).toEqual(before);
    const password = await scene.db(1).run("sudo sed -n 's/^api: //p' /etc/tenure/passwords.yml");
    expect(await config(`admin:${password.replaceAll('"', '')}`)).toEqual({
      ...settings,
      postgresql: { ...postgresql, pg_hba: expect.any(Array) },
    });
    await scene.expectAllRows();
    await scene.expectSubscriberHasAll();
  });

  it("serves the load balancer and monitoring at Patroni's address, and opens no new way in", async () => {
    const primary = await scene.primary();
    expect(
      await query(scene.login(undefined, 5001), 'SELECT pg_is_in_recovery() AS standby'),
    ).toEqual([{ standby: true }]);
    expect(await (await scene.request(primary, 'metrics')).text()).toMatch(
      /^patroni_primary\S* 1$/m,
    );
    expect(
      (await scene.request(primary, 'config', { method: 'PATCH', body: '{"ttl":40}' })).status,
    ).toBe(403);
    expect((await scene.request(primary, 'failsafe', { method: 'POST', body: '{}' })).status).toBe(
      403,
    );
    const port = Number(
      /:(50\d0)\b/.exec(await primary.run('sudo tenurectl connection --driver libpq'))?.[1],
    );
    await expect(query(scene.login(primary.address, port), 'SELECT 1')).rejects.toThrow(
      /terminated|ECONNRESET/,
    );
    await primary.run(
      `sudo systemctl start ${scene.unit}; ! sudo systemctl is-active ${scene.unit}`,
    );
  });
}

export function testTheWholeProduct(scene: AdoptionScene): void {
  const ctl = (number: number, args: string) => scene.db(number).run(`sudo tenurectl ${args}`);

  it('turns on takeover, and survives a power loss with every row', async () => {
    await eventually(
      scene.db(1),
      'sudo tenurectl doctor',
      /Failover in about 2 s[\s\S]*backups[\s\S]* 0 errors/,
    );
    await scene.follow('Turn on takeover', (command) =>
      command.replace('sudo tenurectl edit', 'sudo -i tenurectl edit'),
    );
    expect(scene.tutorial.transcript.findLast((one) => one.includes('-i tenurectl'))).toMatch(
      /Warning: in quorum mode, the health checks \/async/,
    );
    await eventually(scene.db(1), 'sudo tenurectl list', /Quorum Standby[\s\S]*Quorum Standby/);
    const primary = await scene.primary();
    await primary.cutPower();
    await scene.expectAllRows();
    await primary.powerOn();
    expect(await scene.settle()).not.toBe(primary.name);
    // Only the ExecStartPre of Patroni's unit creates this file.
    expect(await primary.run('stat -c %U /run/watchdog')).toBe('postgres');
    const promoted = await scene.primary();
    const warning = await promoted.run(
      "sudo grep ' WARNING: ' /var/log/patroni/patroni.log | tail -n 1",
    );
    expect(warning).not.toBe('');
    expect(await promoted.run('sudo journalctl -u tenure@main -o cat')).toContain(warning);
    await scene.expectSubscriberHasAll();
  });

  it("restores Patroni's backup, with the WAL from after the failover", async () => {
    const count = scene.writer.acknowledged.length;
    const last = scene.writer.acknowledged.at(-1)?.id;
    await (await scene.primary()).run('sudo -iu postgres pgbackrest --stanza=shop check');
    await scene.equip(scene.db(9));
    const pgCtl = `/usr/lib/postgresql/${scene.version}/bin/pg_ctl -D /tmp/restored`;
    await scene.db(9).run(`sudo -iu postgres sh -e <<'END'
      pgbackrest --stanza=shop --pg1-path=/tmp/restored --archive-mode=off --type=standby restore
      echo 'port = 5444' > /tmp/restored/postgresql.conf
      echo 'local all all peer' > /tmp/restored/pg_hba.conf
      ${pgCtl} -l /tmp/restored.log start\nEND`);
    const rows = () =>
      scene
        .db(9)
        .run(
          `sudo -iu postgres psql -p 5444 -Atc 'SELECT count(*) FROM steady WHERE id <= ${last}'`,
        )
        .then(Number);
    await expect.poll(rows, PATIENTLY).toBeGreaterThanOrEqual(count);
    await scene.db(9).run(`sudo -iu postgres ${pgCtl} stop`);
  });

  it("has Patroni's default mode while the way back is open", async () => {
    await ctl(1, 'edit-config --force -s synchronous_mode=null');
    const names = async () => psql(await scene.primary(), 'SHOW synchronous_standby_names');
    await expect.poll(names, PATIENTLY).toBe('');
  });

  it('finishes, and leaves no unit for the way back', async () => {
    await scene.follow('Finish');
    for (const one of scene.members)
      await eventually(
        one,
        "sudo systemctl list-units --all --no-legend 'tenure*.path'; ls /etc/systemd/system/tenure*.path 2> /dev/null || true",
        /^$/,
      );
    expect((await scene.db(2).type('sudo tenurectl adopt --rollback --force')).output).toContain(
      'the adoption is finished',
    );
  });

  it('then has safe defaults', async () => {
    const primary = await scene.primary();
    const standby = scene.db(primary === scene.db(1) ? 2 : 1);
    const member = ({ address }: Machine): Member => ({
      apis: [`${scene.scheme}://${address}:8008`, `https://${address}:8018`],
      login: scene.login(address, 5432),
    });
    await expectSafeDefaults({
      primary: member(primary),
      standby: member(standby),
      keepsServer: true,
    });
  });

  it("turns on PgBouncer, and rotates without changing the operator's roles", async () => {
    await ctl(
      1,
      `edit-config --force -s tenure.pgbouncer=true -s 'tenure.client_networks=[${scene.machines.subnet}0/24]'`,
    );
    expect(await scene.db(1).run('echo n | sudo tenurectl revert-config')).toContain(
      'Warning: without tenure.client_networks',
    );
    const before = await scene.servers();
    await ctl(1, 'rotate --force');
    await ctl(1, 'rotate --finish --force');
    expect(await scene.servers()).toEqual(before);
    const pooled = `PGPASSWORD=${scene.login().password} psql -h ${scene.db(2).address} -p 6442 -U postgres -Atc 'SELECT pg_is_in_recovery()'`;
    await eventually(scene.db(9), pooled, /^f$/);
  });

  it("continues the stanza with Tenure's own backups", async () => {
    await ctl(
      1,
      'edit-config --force -s tenure.backup.repository=/mnt/backups/repository -s tenure.backup.stanza=shop',
    );
    await eventually(scene.db(1), 'sudo tenurectl backup create --type incr', /\dF_\S+I/);
    expect((await scene.db(1).type('sudo tenurectl doctor')).output).not.toContain(
      'Scheduled and verified backups',
    );
  });

  it('lets a new machine join, which serves the same load balancer and archive', async () => {
    const db4 = await scene.machines.bootNew('db4');
    await scene.equip(db4);
    const [join] = /(echo .*)?sudo tenurectl join .*/.exec(await ctl(1, 'join-token create')) ?? [];
    await db4.run(`${join} --data-dir ${scene.dataDir}`);
    const settings =
      "SELECT name, setting FROM pg_settings WHERE name ~ '^(listen_addresses|ssl_cert_file|TimeZone|lc_time|archive_command|log_filename|data_directory)$' ORDER BY 1";
    expect(await psql(db4, settings)).toBe(await psql(scene.db(1), settings));
    await db4.run(
      "sudo grep -q '^watchdog:' /etc/tenure/main.yml && sudo test -s /var/log/patroni/patroni.log",
    );
    await eventually(db4, 'sudo tenurectl switchover --force --candidate db4', /Successfully/);
    await scene.expectAllRows();
    await db4.run('sudo -iu postgres pgbackrest --stanza=shop check');
    await scene.expectSubscriberHasAll();
  });

  it("recovers from the loss of etcd's quorum", async () => {
    await Promise.all([scene.db(1).cutPower(), scene.db(2).cutPower()]);
    await eventually(scene.db(4), 'pgrep -cx postgres || true', /^0$/);
    await ctl(4, 'recover --force');
    await scene.expectAllRows();
  });

  it("closes Patroni's address on request", async () => {
    await scene
      .db(3)
      .run(
        "sudo sed -i '/^  read_only_api:/,/^  [^ ]/{/^  read_only_api:/d;/^    /d}' /etc/tenure/main.yml && sudo systemctl reload tenure@main",
      );
    await expect.poll(() => scene.status(scene.db(3)), PATIENTLY).toBeNull();
    await eventually(scene.db(3), 'sudo tenurectl list', /db3 .*streaming/);
  });
}
