/** Under sudo, the commands run programs and follow links only as postgres, and still read the operator's files. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { asRoot } from '../cluster-checks.ts';
import { db } from './cluster.ts';

const EDIT = 'EDITOR=/opt/bin/postgres tenurectl';
/** Records who runs it. With -p, the shell keeps an effective uid that differs from the real one. */
const RECORDER = `#!/bin/bash -p
echo $(grep -E '^(Uid|Gid|Groups|CapPrm):' /proc/$$/status) $HOME $(pwd -P) >> /opt/ran`;

const root = (script: string): Promise<string> => db(1).run(asRoot(script));

/** The distinct identities with which a script has run the recorder. The script may fail. */
async function recorded(script: string): Promise<string> {
  const { output } = await db(1).type(asRoot(`: > /opt/ran\n${script}`));
  return (await root('sort -u /opt/ran')) || `nothing ran: ${output}`;
}

export function sudo(): void {
  let asPostgres: string;

  beforeAll(async () => {
    await root(`install -D /dev/stdin /opt/bin/postgres <<'END'\n${RECORDER}\nEND
      for name in pgbackrest pg_dump pg_restore openssl; do ln -s postgres /opt/bin/$name; done
      install -m 666 /dev/null /opt/ran
      sed 's|bin_dir:.*|bin_dir: /opt/bin|' /etc/tenure/main.yml > /root/changed.yml
      install -o postgres -m 600 /root/changed.yml /etc/tenure/changed.yml
      echo "*:*:*:postgres:$(awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml)" | install -m 600 /dev/stdin /root/.pgpass`);
    asPostgres = await recorded('cd /; sudo -u postgres /opt/bin/postgres');
    expect(asPostgres).toMatch(/^Uid: [1-9]/);
  });
  afterAll(() =>
    root(`rm -f /etc/tenure/{changed,link,root}.yml /root/.pgpass
      for name in app copy; do sudo -iu postgres dropdb --if-exists --force $name; done`),
  );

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
      echo 'postgresql: {parameters: {work_mem: 9MB}}' > patch.yml; echo 'SELECT 6 * 7' > query.sql
      tenurectl token create ops --role admin 2> /dev/null | grep ^tenure_ > token
      cp /etc/tenure/tls/ca.crt .
      TENURE_CTL_TOKEN_FILE=token TENURE_CTL_CACERT=ca.crt tenurectl edit-config --force --apply patch.yml
      PGSSLMODE=verify-ca PGSSLROOTCERT=ca.crt tenurectl query -U postgres -f query.sql`);
    expect(output).toMatch(/\+ +work_mem: 9MB.*Configuration changed.*\b42$/s);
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
}
