/** Two of the tutorial's machines under sudo, package updates and the hardened unit. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { guarantee, waitFor } from '../../support/lab/index.ts';
import { told } from './composed.ts';
import { type Machine, Machines } from './machines.ts';

const MAIN = '/etc/tenure/main.yml';
const DROP_IN = '/etc/systemd/system/tenure@.service.d/hardened.conf';
const INIT =
  'tenurectl init --scope shop --stop-postgresql --pgbouncer --backup-repository /mnt/backups';
const INSTALL = `dpkg -i /var/cache/optional/*.deb tenure_*.deb
  chown postgres /mnt/backups
  install -D /usr/share/doc/tenure/deploy/systemd/hardened.conf ${DROP_IN}`;
const ROLLING = 'tenurectl restart --rolling --pending --force --timeout 90';
const EDIT = 'EDITOR=/opt/bin/postgres tenurectl';
/** Records who runs it. With -p, the shell keeps an effective uid that differs from the real one. */
const RECORDER = `#!/bin/bash -p
echo $(grep -E '^(Uid|Gid|Groups|CapPrm):' /proc/$$/status) $HOME $(pwd -P) >> /opt/ran`;

const machines = new Machines('203.0.113.');
const db = (number: number): Machine => machines.get(`db${number}`);
const sudo = (script: string): string => `sudo bash -ec '${script.replaceAll("'", "'\\''")}'`;
const root = (script: string): Promise<string> => db(1).run(sudo(script));
let token: string | undefined;
let asPostgres: string;

/** The distinct identities with which a script has run the recorder. The script may fail. */
async function recorded(script: string): Promise<string> {
  const { output } = await db(1).type(sudo(`: > /opt/ran\n${script}`));
  return (await root('sort -u /opt/ran')) || `nothing ran: ${output}`;
}

beforeAll(async () => {
  await machines.boot(2);
  await root(INSTALL);
  // The drop-in of earlier releases lacks this directory.
  await root(`sed -i 's|-/var/lib/tenure ||' ${DROP_IN}`);
  token = /--token (\S+)/.exec(await root(INIT))?.[1];
  await root(`install -D /dev/stdin /opt/bin/postgres <<'END'\n${RECORDER}\nEND
    for name in pgbackrest pg_dump pg_restore openssl; do ln -s postgres /opt/bin/$name; done
    install -m 666 /dev/null /opt/ran
    sed 's|bin_dir:.*|bin_dir: /opt/bin|' ${MAIN} > /root/changed.yml
    install -o postgres -m 600 /root/changed.yml /etc/tenure/changed.yml
    echo "*:*:*:postgres:$(awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml)" | install -m 600 /dev/stdin /root/.pgpass`);
  asPostgres = await recorded('cd /; sudo -u postgres /opt/bin/postgres');
  expect(asPostgres).toMatch(/^Uid: [1-9]/);
}, 900_000);
afterAll(() => machines.remove());

it('gives the daemon priority over PostgreSQL', async () => {
  const nice = (pid: string) => root(`cut -d' ' -f19 /proc/$(${pid})/stat`);
  expect(await nice('systemctl show --value -p MainPID tenure@main')).toBe('-10');
  expect(await nice('head -1 /var/lib/postgresql/shop/postmaster.pid')).toBe('0');
});

describe('under sudo', () => {
  it.each([
    ['its file', '', '/etc/tenure/changed.yml'],
    ["root's link to it", 'ln -s /etc/tenure/changed.yml /root/link.yml', '/root/link.yml'],
    [
      "root's file in its directory",
      'install -m 600 /root/changed.yml /etc/tenure/root.yml',
      '/etc/tenure/root.yml',
    ],
    [
      "its file in root's directory",
      'install -D -o postgres /root/changed.yml /root/conf/a.yml',
      '/root/conf',
    ],
    [
      'a file of its group',
      'grep -v data_dir /root/changed.yml | install -m 660 -g postgres /dev/stdin /etc/group.yml',
      '/etc/group.yml',
    ],
    ["root's file for its data directory", '', '/root/changed.yml'],
    ['a pipe', '', '<(cat /root/changed.yml)'],
  ])('edit-config is postgres for %s', async (_name, prepare, path) => {
    expect(await recorded(`${prepare}\n${EDIT} -c ${path} edit-config`)).toBe(asPostgres);
  });

  it.each([
    'tenure --validate-config -i /etc/tenure/changed.yml',
    'EDITOR=/opt/bin/postgres tenurectl edit-config',
    'PATH=/opt/bin:$PATH tenurectl backup list',
    'PATH=/opt/bin:$PATH tenurectl init --scope other --root /opt/other --port-offset 100 --dry-run',
  ])('%s runs programs as postgres', async (command) => {
    expect(await recorded(command)).toBe(asPostgres);
  });

  it.each([
    'tenurectl -c /etc/tenure/link.yml list',
    'tenurectl switchover-site --dry-run --to-config-file /etc/tenure/link.yml',
    'tenurectl query -f /etc/tenure/link.yml',
    'tenurectl member list --root /opt/linked',
    'tenurectl init --scope shop --root /opt/linked --dry-run',
  ])("%s follows no link of postgres to root's file", async (command) => {
    await root(`install -m 600 /etc/tenure/machine.yml /etc/private.yml
      install -d -o postgres /opt/linked/etc/tenure
      for link in /etc/tenure/link.yml /opt/linked/etc/tenure/machine.yml; do sudo -u postgres ln -sf /etc/private.yml $link; done`);
    await expect(root(command)).rejects.toThrow(/cannot be read/);
  });

  it('init gives postgres no directory to which its link leads', async () => {
    await root(`install -d /opt/roots/tenure; install -d -o postgres /opt/own
      sudo -u postgres ln -s /opt/roots /opt/own/etc`);
    await expect(
      root('tenurectl init --scope other --root /opt/own --port-offset 100'),
    ).rejects.toThrow(/EACCES.*runs as postgres/);
    expect(await root('find /opt/roots ! -user root')).toBe('');
  });

  it('reads the files that the operator names, and the password file of root', async () => {
    const output = await root(`cd /root; umask 077
      echo 'loop_wait: 9' > patch.yml; echo 'SELECT 6 * 7' > query.sql
      tenurectl token create ops --role admin 2> /dev/null | grep ^tenure_ > token
      cp /etc/tenure/tls/ca.crt .
      TENURE_CTL_TOKEN_FILE=token TENURE_CTL_CACERT=ca.crt tenurectl edit-config --force --apply patch.yml
      PGSSLMODE=verify-ca PGSSLROOTCERT=ca.crt tenurectl query -U postgres -f query.sql`);
    expect(output).toMatch(/\+loop_wait: 9.*Configuration changed.*\b42$/s);
  });

  it("imports with root's CA file, and from a private SQLite file with its WAL", async () => {
    const folder = mkdtempSync(join(tmpdir(), 'tenure-sqlite-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = new DatabaseSync(join(folder, 'app.db'));
    file.exec('PRAGMA journal_mode = WAL; CREATE TABLE t (id integer); INSERT INTO t VALUES (7)');
    for (const name of ['app.db', 'app.db-wal']) await db(1).upload(join(folder, name));
    file.close();
    const output = await root(`chmod 600 app.db*; cp /etc/tenure/tls/ca.crt /root/
      sudo -iu postgres psql -c 'CREATE DATABASE app TEMPLATE template0' -c '\\c app' -c 'CREATE TABLE t (id int)'
      tenurectl import app.db --data-only
      tenurectl import --dbname copy 'postgresql://postgres@${db(1).address}/app?sslmode=verify-ca&sslrootcert=/root/ca.crt'
      sudo -iu postgres psql copy -Atc 'TABLE t'; find /tmp -name 'tenure-tls-*'`);
    expect(output).toMatch(/all rows are identical\n7$/);
  });

  it('init can be repeated', async () => {
    expect(await root(INIT)).toContain('db1 is the primary');
  });
});

describe('the hardened unit', () => {
  beforeAll(async () => {
    await db(2).run(sudo(INSTALL));
    await db(2).run(
      sudo(`echo ${token} > /root/token
      tenurectl join ${db(1).address} --token-file /root/token --stop-postgresql`),
    );
  }, 600_000);

  it('lets a backup be taken', async () => {
    await waitFor(
      'the first backup',
      120_000,
      async (seen) => {
        const list = await root('tenurectl backup list');
        seen(list);
        return /\d{8}-\d{6}F/.test(list);
      },
      2000,
    );
  });

  it('has doctor report a password file that became unwritable', async () => {
    const { output } = await db(2).type(
      sudo(`chmod u-w /var/lib/tenure; trap 'chmod u+w /var/lib/tenure' EXIT; tenurectl doctor`),
    );
    expect(output).toMatch(/ERROR rewind.pgpass-unwritable.*db2/);
  });

  it('lets the primary move there and back', async () => {
    for (const [from, to] of [
      [db(1), db(2)],
      [db(2), db(1)],
    ] as const) {
      await root(`tenurectl --strict switchover --force --candidate ${to.name}`);
      const check = `curl -fsS --cacert /etc/tenure/tls/ca.crt https://${from.address}:8008/quorum`;
      await guarantee('no recovery', () =>
        waitFor(`${from.name} to follow`, 90_000, () => root(check), 1000),
      );
    }
    expect(await root('journalctl -u tenure@main | grep pgpass')).toContain(
      'read-only file system',
    );
  });
});

describe('package updates', () => {
  const processes = (): Promise<string> =>
    db(1).run(
      sudo(`systemctl show -p MainPID tenure@main tenure-{etcd,haproxy,pgbouncer}
      head -n 1 /var/lib/postgresql/shop/postmaster.pid`),
    );

  it('restart nothing that serves clients', async () => {
    // Without it, maintainer scripts start and stop nothing.
    await root('ln -sf /usr/lib/systemd/systemd /sbin/init');
    const before = await processes();
    const output = await db(1).run(
      sudo(`dpkg -i tenure_*.deb; dpkg-reconfigure -f noninteractive postgresql-17 etcd-server haproxy pgbouncer
        for file in /usr/lib/*/libc.so.6; do cp -p $file $file.new; mv $file.new $file; done
        needrestart -l -r a`),
    );
    expect(await processes()).toBe(before);
    expect(output).toMatch(/being deferred:.*tenure-etcd.*tenure@main/s);
  });

  it('take effect in a rolling restart', async () => {
    const before = (await processes()).split(/\s+/);
    expect((await db(2).type('sudo tenurectl doctor')).output).toContain(
      'services.outdated on db1',
    );
    await db(2).run(`sudo ${ROLLING}`);
    // HAProxy's master keeps its pid.
    expect((await processes()).split(/\s+/).filter((one) => before.includes(one))).toHaveLength(1);
    expect(await root('needrestart -b -l -r l')).not.toMatch(/SVC: tenure/);
  }, 600_000);

  it("repair an earlier release's unit for PgBouncer", async () => {
    const unit = '/etc/systemd/system/tenure-pgbouncer.service';
    const current = await root(`cat ${unit}`);
    await root(`sed -i 's/^ExecStop=.*/KillSignal=SIGQUIT/' ${unit}; dpkg-reconfigure tenure`);
    expect(await root(`cat ${unit}`)).toBe(current);
    expect(current).toContain('ExecStop=');
  });

  it('remove nothing', async () => {
    const used = 'postgresql-17 postgresql-17-cron etcd-server haproxy pgbouncer pgbackrest';
    const output = await db(1).run(
      sudo(`pg_dropcluster 17 main; dpkg -r postgresql; apt-mark auto needrestart ${used}
        apt-get -s -o APT::AutoRemove::SuggestsImportant=false autoremove`),
    );
    expect(output).toContain('Remv needrestart ');
    expect(used.split(' ').filter((name) => output.includes(`Remv ${name} `))).toEqual([]);
  });

  it('keep Tenure until the machine has left its cluster', async () => {
    await expect(root('dpkg -r tenure')).rejects.toThrow('sudo tenurectl leave');
    await root('tenurectl leave --force --timeout 90; dpkg -P tenure');
    const lastWal = await db(2).run(
      "sudo -iu postgres psql -Atq -c 'CREATE TABLE last ()' -c 'SELECT pg_walfile_name(pg_current_wal_lsn())'",
    );
    const printed = await db(2).run('echo shop | sudo tenurectl leave');
    expect(await root('find /mnt/backups/archive')).toContain(`${lastWal}-`);
    for (const machine of machines.all) {
      const units = 'tenure@main tenure-{etcd,machine,haproxy,pgbouncer}';
      expect(await machine.run(`systemctl show -p ActiveState,UnitFileState ${units}`)).not.toMatch(
        /=(activ|enabled)/,
      );
    }
    await db(2).run(`set -e; ${printed.match(/sudo -u .*/g)?.join('\n')}
      sudo -iu postgres psql -c 'CREATE TABLE alone ()'
      sudo -iu postgres /usr/lib/postgresql/*/bin/pg_ctl -D /var/lib/postgresql/shop stop`);
  }, 600_000);
});

describe('a machine that the previous release set up', { timeout: 600_000 }, () => {
  const pooled = (machine: Machine): Promise<string> =>
    root(
      `PGPASSWORD=$(awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml) psql -h ${machine.address} -p 6432 -U postgres -Atc 'SELECT 42'`,
    );

  beforeAll(async () => {
    await root(`mv tenure_*.deb new.deb; dpkg -r pgbouncer
      rm -r /etc/tenure /etc/systemd/system/tenure*; install -d -o postgres /var/backups/old`);
    await db(1).upload(told('TENURE_TEST_PREVIOUS_DEB'));
    await root(`dpkg -i tenure_*.deb; rm -rf /var/lib/tenure
      tenurectl init --scope old --backup-repository /var/backups/old; dpkg -i new.deb`);
  }, 600_000);

  it('runs the new release after one rolling restart, with the same server', async () => {
    const server = (): Promise<string> => root('head -n 1 /var/lib/postgresql/old/postmaster.pid');
    const before = await server();
    expect(await root(ROLLING)).toMatch(/Renewed etcd on db1.*Renewed the daemon on db1/s);
    expect(await server()).toBe(before);
  });

  it("starts PgBouncer once it is installed, beside Debian's own", async () => {
    const { output } = await db(1).type(
      'sudo tenurectl edit-config --force -s tenure.pgbouncer=true',
    );
    expect(output).toContain('apt install pgbouncer');
    await root('dpkg -i /var/cache/optional/pgbouncer_*.deb; systemctl start pgbouncer');
    await expect.poll(() => pooled(db(1)), { timeout: 60_000, interval: 1000 }).toBe('42');
    await root('tenurectl edit-config --force -s tenure.pgbouncer=false');
    await expect(pooled(db(1))).rejects.toThrow('refused');
    await root('tenurectl edit-config --force -s tenure.pgbouncer=true');
    expect(await pooled(db(1))).toBe('42');
  });

  it('admits a hardened machine with a data disk, once that has the programs and the repository', async () => {
    const fresh = /--token (\S+)/.exec(await root('tenurectl join-token create'))?.[1];
    const command = `tenurectl join ${db(1).address} --token ${fresh} --data-dir /disk`;
    const { output } = await db(2).type(
      sudo(`dpkg -r pgbouncer pgbackrest; mkdir /disk; mount -t tmpfs -o mode=755 none /disk
        install -d -o postgres /var/backups/old; ${command}`),
    );
    expect(output).toMatch(
      /apt install pgbouncer.*apt install pgbackrest.*not mounted at .*3 problems/s,
    );
    await root(
      'cp -a /var/backups/old /mnt/backups/; mount --bind /mnt/backups/old /var/backups/old',
    );
    await db(2).run(
      sudo(
        `dpkg -i /var/cache/optional/pgb*.deb; mount --bind /mnt/backups/old /var/backups/old; ${command}`,
      ),
    );
    expect(await db(2).run("sudo -iu postgres psql -Atc 'SHOW data_directory'")).toBe('/disk/old');
    expect(await pooled(db(2))).toBe('42');
  });
});
