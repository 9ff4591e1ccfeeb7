/**
 * The variables, scripts and volumes of the official postgres image. That image is simulated: initdb in Tenure's image
 * makes the volumes, and data from Alpine are those of uid 70 whose collation versions were erased.
 */
import { execa } from 'execa';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { waitFor } from '../../support/lab/index.ts';
import { printStepTimes } from './cluster-checks.ts';
import { told } from './composed.ts';

const PREFIX = `postgres-image-${process.pid}`;
const SUBNET = '10.213.77';
const FIRST = `${SUBNET}.11`;
const HOME = '/var/lib/postgresql';
const PASSWORD = `it's a $ecret\\"`;
const INIT = ['init', '--scope', 'shop', '--address', FIRST, '--memory', '512MB'];
const ADOPT = [...INIT, '--adopt'];
const TMPFS = ['--tmpfs=/run/postgresql:uid=999,gid=999', '--tmpfs=/tmp'];
const WAIT_MS = 180_000;

const containers: string[] = [];
const volumes = new Set<string>();

const attempt = (...args: string[]) => execa('docker', args, { all: true, reject: false });
const docker = async (...args: string[]) => (await execa('docker', args, { all: true })).all;
const variables = (values: Record<string, string>) =>
  Object.entries(values).flatMap((pair) => ['-e', pair.join('=')]);
const host = (n: number) => [
  '--network',
  PREFIX,
  '--ip',
  `${SUBNET}.1${n}`,
  '--hostname',
  `db${n}`,
];

function mount(name: string, path = HOME): string[] {
  volumes.add(`${PREFIX}-${name}`);
  return ['-v', `${PREFIX}-${name}:${path}`];
}

const shell = (flags: string[], script: string) =>
  docker('run', '--rm', '--network=none', ...flags, told('TENURE_IMAGE'), 'bash', '-ec', script);
const asRoot = (script: string) => shell([...mount('data'), '--user=root'], script);
const fingerprint = () => asRoot("find . -printf '%p %U %m %s %T@\\n' | sort | md5sum");

async function start(
  flags: string[],
  command: string[],
  image = told('TENURE_IMAGE'),
): Promise<string> {
  const id = await docker('create', ...flags, image, ...command);
  containers.push(id);
  await docker('start', id);
  return id;
}

async function logged(id: string, pattern: RegExp): Promise<string> {
  const since = await docker('inspect', '-f', '{{.State.StartedAt}}', id);
  let log = '';
  await waitFor(
    String(pattern),
    WAIT_MS,
    async (seen) => {
      log = await docker('logs', '--since', since, id);
      seen(log.slice(-3000));
      return pattern.test(log) || /^Error: /m.test(log);
    },
    250,
  );
  return pattern.exec(log)?.[0] ?? expect.fail(log);
}

const tokenOf = (id: string) => logged(id, /tenure1\.\S+/);

async function refusal(flags: string[], command: string[], data = mount('data')): Promise<string> {
  const id = await start([...host(1), ...data, ...flags], command);
  expect(await docker('wait', id)).toBe('1');
  return await docker('logs', id);
}

const local = (id: string, user: string, sql: string) =>
  docker('exec', '-u', 'postgres', id, 'psql', '-U', user, '-d', 'shop', '-Atqc', sql);

async function remote(
  id: string,
  target: string,
  sql: string,
  password = PASSWORD,
): Promise<string> {
  const login = variables({ PGPASSWORD: password });
  return (await attempt('exec', ...login, id, 'psql', `postgresql://${target}/shop`, '-wAtc', sql))
    .all;
}

function formerVolume(folder: string, user: string, sql: string): Promise<string> {
  const values = { PGDATA: `${HOME}${folder}`, PGUSER: user, PASSWORD, SQL: sql };
  return shell(
    [...mount('data'), ...variables(values)],
    `initdb -N -U $PGUSER --locale en_US.utf8 --pwfile <(printenv PASSWORD)
    echo 'host all all all scram-sha-256' >> $PGDATA/pg_hba.conf
    pg_ctl -o '-c max_connections=150 --work-mem=7MB' start
    createdb shop
    psql -v ON_ERROR_STOP=1 shop <<< "CREATE TABLE items (name text PRIMARY KEY); INSERT INTO items VALUES ('B'), ('a'); $SQL"
    pg_ctl stop`,
  );
}

/** Its data directory is a mount point. */
const standbyFile = (etcd: string) => `scope: pair
name: db2
restapi: { listen: 0.0.0.0:8008, connect_address: db2:8008 }
etcd3: { hosts: [${etcd}] }
postgresql:
  listen: 0.0.0.0:5432
  connect_address: db2:5432
  data_dir: /data
  pgpass: /tmp/pgpass
  pg_hba: [host all all all scram-sha-256]
  parameters: { unix_socket_directories: /run/postgresql }
  authentication:
    superuser: { username: postgres, password: secret-1 }
    replication: { username: replicator, password: secret-2 }
tenure: { state_dir: /var/lib/postgresql/state }`;

printStepTimes();
beforeAll(() => docker('network', 'create', '--subnet', `${SUBNET}.0/24`, PREFIX));
afterAll(() => docker('network', 'rm', PREFIX));
afterEach(async () => {
  await docker('rm', '-fv', ...containers.splice(0));
  await docker('volume', 'rm', '-f', ...volumes);
  volumes.clear();
});

describe('a volume of the postgres image', () => {
  it('is unchanged by refusals and by a dry run', async () => {
    const missing =
      "CREATE EXTENSION citext; UPDATE pg_extension SET extname = 'absent' WHERE extname = 'citext'";
    await formerVolume(
      '',
      'postgres',
      `${missing}; UPDATE pg_database SET datcollversion = '2.17' WHERE datname = 'shop'; VACUUM FULL pg_extension`,
    );
    let before = await fingerprint();
    for (const command of [INIT, []])
      expect(await refusal([], command)).toContain('take it over with init --adopt');
    expect(await refusal([], INIT, mount('data', `${HOME}/data`))).toContain(
      `mount it at ${HOME} instead`,
    );
    expect(await refusal([], ADOPT)).toContain('the extension absent (in shop) is not installed');
    expect(await fingerprint()).toBe(before);

    const former = await start([...mount('data'), '--network=none'], ['postgres', '-D', HOME]);
    await logged(former, /ready to accept/);
    await local(former, 'postgres', 'DROP EXTENSION absent');
    expect(await refusal([], ADOPT)).toContain('PostgreSQL still runs');
    await docker('stop', '-t', '60', former);

    before = await fingerprint();
    expect(await refusal([], ADOPT)).toMatch(/sorted by glibc 2\.17.*\(databases shop\)/);
    // Early images of PostgreSQL 18 made this link.
    await shell(mount('data'), 'ln -s . data');
    before = await fingerprint();
    const dry = await start([...host(1), ...mount('data')], [...ADOPT, '--reindex', '--dry-run']);
    expect(await docker('wait', dry)).toBe('0');
    expect(await fingerprint()).toBe(before);
    await asRoot('echo 13 > PG_VERSION');
    expect(await refusal([], ADOPT)).toContain('--build-arg POSTGRES=13');
  });

  it('becomes a cluster after an interrupted move, and keeps its roles and settings', async () => {
    await formerVolume('', 'shop', '');
    // A directory without write permission cannot be moved, which stops the move halfway.
    await shell(mount('data'), 'mkdir -m 500 pg_obstacle');
    const command = [...ADOPT, '--pgbouncer'];
    expect(await refusal([], command)).toContain('pg_obstacle');
    await asRoot('test -d shop.adopting/base; test -d pg_wal; rmdir pg_obstacle');
    const flags = variables({ POSTGRES_USER: 'shop', POSTGRES_PASSWORD: 'unused' });
    const first = await start([...host(1), ...mount('data'), ...flags], command);
    const token = await tokenOf(first);
    expect(await local(first, 'shop', 'SHOW data_directory')).toBe(`${HOME}/shop`);
    expect(await remote(first, 'shop@127.0.0.1:5432', 'SELECT 1', '')).toContain('no password');
    // The image's own rule admits every address.
    const rejects = "SELECT count(*) > 0 FROM pg_hba_file_rules WHERE auth_method = 'reject'";
    expect(await local(first, 'postgres', rejects)).toBe('t');
    expect(await docker('exec', first, 'tenurectl', 'show-config')).toContain('192.168.0.0/16');
    const own = ['--address', `${SUBNET}.12`, '--memory', '512MB'];
    const other = await start(
      [...host(2), ...mount('data2'), ...flags],
      ['join', FIRST, '--token', token, ...own],
    );
    await logged(other, /is a streaming standby/);
    expect(await local(other, 'postgres', 'SHOW max_connections; SHOW work_mem')).toBe('150\n7MB');
    for (const port of [5000, 6432])
      expect(await remote(first, `shop@${SUBNET}.12:${port}`, 'SELECT count(*) FROM items')).toBe(
        '2',
      );
  });

  it('from Alpine changes its owner only with --reindex, and gets sound indexes', async () => {
    // As with musl, this index is in the order of the bytes, although it claims the database's collation.
    const musl = `CREATE EXTENSION amcheck; CREATE INDEX bytewise ON items (name COLLATE "C");
      UPDATE pg_index SET indcollation = '100' WHERE indexrelid = 'bytewise'::regclass;
      UPDATE pg_database SET datcollversion = NULL`;
    await formerVolume('/17/docker', 'postgres', musl);
    await asRoot('chown -R 70:70 .');
    const before = await fingerprint();
    expect(await refusal([], ADOPT)).toMatch(/uid 70.*--user root/);
    expect(await refusal(['--user=root'], ADOPT)).toMatch(/musl.*--reindex/);
    expect(await fingerprint()).toBe(before);
    const id = await start([...host(1), ...mount('data'), '--user=root'], [...ADOPT, '--reindex']);
    await tokenOf(id);
    const check =
      "SELECT count(*) FROM bt_index_check('bytewise'), pg_database WHERE datcollversion IS NOT NULL";
    expect(await remote(id, `postgres@${FIRST}:5000`, check)).toBe('3');
    expect(await docker('exec', id, 'ps', '-o', 'user=', '-C', 'runsvdir')).toBe('postgres');
    // The postgres image begins with this.
    await expect(asRoot('mkdir -p 17/docker')).rejects.toThrow('File exists');
  });
});

describe('a new cluster', () => {
  const scripts = () => mount('scripts', '/docker-entrypoint-initdb.d');
  const write = (script: string) =>
    shell(
      [...scripts(), '--user=root', ...variables({ PASSWORD })],
      `cd /docker-entrypoint-initdb.d; ${script}`,
    );
  const SCRIPTS = `printenv PASSWORD > password
    echo 'CREATE TABLE ran (n serial, what text)' > 1.sql
    echo 'export WHAT=$POSTGRES_OTHER' > 2.sh
    echo 'psql -U "$POSTGRES_USER" -d "$POSTGRES_DB" -c "INSERT INTO ran (what) VALUES ($WHAT)"' > '3 x.sh'
    chmod +x '3 x.sh'
    for tool in gzip xz 'zstd --rm'; do echo "INSERT INTO ran (what) VALUES ('\${tool% *}')" > 4.sql; $tool 4.sql; done`;
  const RAN = "SELECT string_agg(what, ' ' ORDER BY n) FROM ran";
  const GIVEN = {
    POSTGRES_PASSWORD_FILE: '/docker-entrypoint-initdb.d/password',
    POSTGRES_OTHER: '7',
  };

  it('of a sidecar refuses bad variables only while the volume is empty', async () => {
    const given = variables({
      TENURE_SUPERUSER_PASSWORD: 'one',
      TENURE_REPLICATION_PASSWORD: 'two',
    });
    for (const variable of [
      'POSTGRES_USER=shop',
      'POSTGRES_PASSWORD=other',
      'POSTGRES_DB_FILE=/missing',
      'APPLICATION_USER=replicator',
      'APPLICATION_PASSWORD_FILE=/tmp',
      'PGDATA=/data',
    ])
      expect(await refusal([...given, '-e', variable], [])).toMatch(
        new RegExp(`^tenure: ${variable.split('=')[0]}.*$`),
      );
    expect(await asRoot('ls -A')).toBe('');
    await shell(mount('data'), 'mkdir data.tenure');
    // The daemon itself has started, and misses its etcd setting.
    expect(await refusal([...given, '-e', 'PGDATA=/data'], [])).toContain('etcd');
  });

  it('on a machine starts afresh after a failed script and a kill, and then runs none again', async () => {
    await write(`${SCRIPTS}; printf 'false\\ntrue\\n' > 5.sh`);
    const given = variables({ ...GIVEN, POSTGRES_DB: 'shop' });
    const id = await start([...host(1), ...mount('data'), ...scripts(), ...given], INIT);
    expect((await attempt('exec', id, 'tenure-health', '--wait')).exitCode).toBe(1);
    const log = await docker('logs', id);
    expect(log).toMatch(/^Error: .*5\.sh failed/m);
    expect(log.match(/the failed bootstrap is kept/g)).toHaveLength(1);
    await docker('kill', id);
    await write("echo 'psql -c waiting || sleep infinity' > 5.sh");
    await docker('start', id);
    await logged(id, /at or near "waiting"/);
    expect(await remote(id, `postgres@${FIRST}:5432`, RAN)).toContain('pg_hba.conf rejects');
    expect((await attempt('exec', id, 'tenure-health')).exitCode).toBe(1);
    await docker('kill', id);
    await write('rm 5.sh');
    await docker('start', id);
    await tokenOf(id);
    expect(await docker('exec', id, 'tenurectl', 'rotate', '--dry-run')).toContain(
      'The password of postgres stays',
    );
    await docker('restart', '-t', '60', id);
    await expect
      .poll(() => remote(id, `postgres@${FIRST}:5000`, RAN), { timeout: WAIT_MS, interval: 1000 })
      .toBe('7 gzip xz zstd');
  }, 600_000);

  it('of a sidecar gets the roles and the scripts, and a standby from a mounted file', async () => {
    const etcd = `${SUBNET}.19:2379`;
    await write(`${SCRIPTS}; echo '${standbyFile(etcd)}' > standby.yml`);
    const urls = ['listen', 'advertise'].map((kind) => `--${kind}-client-urls=http://${etcd}`);
    await start(host(9), urls, told('ETCD_IMAGE'));
    const given = variables({
      ...GIVEN,
      POSTGRES_USER: 'shop',
      PATRONI_SCOPE: 'pair',
      PATRONI_ETCD3_HOSTS: etcd,
      PATRONI_SUPERUSER_PASSWORD: 'secret-1',
      PATRONI_REPLICATION_PASSWORD: 'secret-2',
    });
    const flags = [...host(1), ...mount('data'), ...scripts(), ...given];
    const undecided = await start(flags, []);
    await logged(undecided, /a new cluster needs its CA/);
    await docker('stop', '-t', '60', undecided);

    const authority = mount('encryption', '/run/encryption');
    await docker('run', '--rm', '--user=root', ...authority, told('TENURE_IMAGE'), 'encryption');
    const id = await start([...flags, ...authority, '--read-only', ...TMPFS], []);
    await logged(id, /the leader with the lock/);
    expect(await docker('exec', id, 'tenurectl', 'reload', 'pair', '--force')).toContain(
      'Reload request',
    );
    const plain = ['exec', '-e', 'PGSSLMODE=disable', id, 'psql', '-wh', FIRST, '-p', '5432'];
    expect((await attempt(...plain)).all).toContain('no encryption');
    expect(await remote(id, `shop@${FIRST}:5432`, RAN)).toBe('7 gzip xz zstd');
    const role = "SELECT rolsuper, rolpassword IS NULL FROM pg_authid WHERE rolname = 'app'";
    expect(await local(id, 'shop', role)).toBe('f|t');

    const text = `a'b"c $(d) :e`;
    const odd = variables({ APPLICATION_USER: text, APPLICATION_PASSWORD: text, PGPASSWORD: text });
    await docker('exec', ...odd, id, '/usr/lib/tenure/containers/initdb.sh', 'application');
    const login = ['psql', '-h', FIRST, '-p', '5432', '-U', text];
    expect(await docker('exec', ...odd, id, ...login, '-Atc', 'SELECT current_database()')).toBe(
      text,
    );

    const standby = await start(
      [...host(2), ...scripts(), '--tmpfs=/data:uid=999,gid=999,mode=0700'],
      ['/docker-entrypoint-initdb.d/standby.yml'],
    );
    const streams = () => docker('exec', standby, 'tenure-health', '/replica');
    await waitFor('a streaming standby', 60_000, streams, 250);
    expect(await remote(id, `shop@${SUBNET}.12:5432`, RAN)).toBe('7 gzip xz zstd');
    await docker('kill', standby);
    await docker('stop', '-t', '60', id);
    expect(await refusal([], INIT)).toContain('the data of another Tenure or Patroni member');
  });
});
