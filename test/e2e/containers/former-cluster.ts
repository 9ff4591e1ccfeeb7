/**
 * A cluster as its operator has it before an adoption: db1 to db3, with a pgBackRest archive. db9 has the load balancer
 * that the tests' clients use, a logical subscriber and ZooKeeper.
 */
import { stringify } from 'yaml';
import { query, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import * as autobase from './autobase.ts';
import { asRoot, eventually, psql } from './cluster-checks.ts';
import { told } from './composed.ts';
import { type Machine, Machines } from './machines.ts';

const { write } = autobase;
const PASSWORD = 'former-secret';
const CERTIFICATE = '/etc/ssl/shop.pem';
const LOG = `sudo journalctl --no-pager -o short-precise -n 70 -u 'tenure@*' -u tenure-machine -u 'patroni*' -u haproxy
  sudo sh -c 'tail -n 25 /var/log/postgresql/*.log; tail -n 50 /var/log/patroni/patroni.log'`;

export interface Kind {
  /** `debian`, for the benchmark, has the files of pg_createconfig_patroni. The last two have a callback, and variables in the unit. */
  readonly files: 'autobase' | 'debian' | 'patroni' | 'tenure';
  readonly store: 'etcd3' | 'zookeeper';
  readonly withoutArchive?: true;
  /** Further keys of the dynamic configuration. */
  readonly dynamic?: object;
}

export class FormerCluster {
  readonly machines: Machines;
  readonly kind: Kind;
  version = '';

  constructor(subnet: string, kind: Kind) {
    this.kind = kind;
    const prepare = 'sudo dpkg -i tenure_*.deb && sudo chown postgres /mnt/backups';
    const system = {
      image: told('TENURE_TEST_PATRONI'),
      flags: [],
      upload: told('TENURE_TEST_DEB'),
      log: LOG,
      prepare,
    };
    this.machines = new Machines(subnet, { system });
  }

  db(number: number): Machine {
    return this.machines.get(`db${number}`);
  }

  get members(): Machine[] {
    return [1, 2, 3].map((number) => this.db(number));
  }

  get dataDir(): string {
    return `/var/lib/postgresql/${this.version}/main`;
  }

  get unit(): string {
    return {
      debian: `patroni@${this.version}-main`,
      autobase: 'patroni',
      patroni: 'patroni',
      tenure: 'tenure@main',
    }[this.kind.files];
  }

  get file(): string {
    const debian = `/etc/patroni/${this.version}-main.yml`;
    return {
      debian,
      autobase: autobase.FILE,
      patroni: '/etc/patroni/config.yml',
      tenure: '/etc/tenure/main.yml',
    }[this.kind.files];
  }

  get ctl(): string {
    return `sudo ${this.kind.files === 'tenure' ? 'tenurectl' : 'patronictl'} -c ${this.file}`;
  }

  get isAutobase(): boolean {
    return this.kind.files === 'autobase';
  }

  /** Of Patroni's REST API, and of etcd. */
  get scheme(): string {
    return this.isAutobase ? 'https' : 'http';
  }

  /** By default, through the operator's load balancer to the primary itself. */
  login(host = this.db(9).address, port = this.isAutobase ? autobase.DIRECT_PORT : 5000) {
    return {
      host,
      port,
      password: PASSWORD,
      ...(this.isAutobase && { ssl: { rejectUnauthorized: false } }),
    };
  }

  async start(): Promise<void> {
    await this.machines.boot(3);
    await this.machines.bootNew('db9');
    this.version = await this.db(1).run('ls /usr/lib/postgresql/*/bin/postgres | cut -d / -f 5');
    if (this.isAutobase) await autobase.createCertificates(this.db(9), this.machines.subnet);
    await Promise.all([this.#startStore(), this.#startBalancers()]);
    await this.db(9).run(`sudo pg_createcluster ${this.version} main --start &&
      sudo openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -keyout /mnt/backups/shop.pem -out /mnt/backups/shop.pem`);
    await Promise.all(this.members.map((one) => this.equip(one).then(() => this.#writeFiles(one))));
    await this.db(1).run(`sudo systemctl enable --now ${this.unit}`);
    const api = `${this.scheme}://${this.db(1).address}:8008`;
    await eventually(this.db(1), `curl -ksf ${api}/primary || true`, /running/);
    const archive = { archive_command: 'pgbackrest --stanza=shop archive-push %p' };
    const parameters = { work_mem: '7MB', ...(!this.kind.withoutArchive && archive) };
    const dynamic = JSON.stringify({ postgresql: { parameters }, ...this.kind.dynamic });
    await this.db(1).run(`curl -ksf -u ops:${PASSWORD} -X PATCH -d '${dynamic}' ${api}/config`);
    for (const one of [this.db(2), this.db(3)])
      await one.run(`sudo systemctl enable --now ${this.unit}`);
    await this.settle();
    if (this.isAutobase) await psql(this.db(1), autobase.POOLER_ROLE);
    await this.db(1).run('sudo -iu postgres pgbackrest --stanza=shop stanza-create');
  }

  /** What the operator installs on every database machine. */
  async equip(machine: Machine): Promise<void> {
    await write(
      machine,
      '/etc/pgbackrest.conf',
      `[global]
repo1-path=/mnt/backups/repository
repo1-retention-full=9
start-fast=y
compress-type=lz4
[shop]
pg1-path=${this.dataDir}`,
    );
    if (this.isAutobase) return await autobase.equip(machine);
    await write(
      machine,
      '/usr/local/bin/on-role',
      '#!/bin/sh\necho "$2 $SITE" >> /var/lib/postgresql/roles',
    );
    await machine.run(`sudo install -o postgres -m 600 /mnt/backups/shop.pem ${CERTIFICATE}`);
  }

  /** Waits for a primary behind the load balancer, with two standbys. @returns its name */
  async settle(): Promise<string> {
    const sql =
      "SELECT host(inet_server_addr()) AS address FROM pg_stat_replication WHERE state = 'streaming' AND application_name ~ '^db[123]$'";
    const { address } = await waitFor(
      'two standbys',
      180_000,
      async () => (await query<{ address: string }>(this.login(), sql))[1],
      500,
    );
    return this.machines.all.find((one) => one.address === address)?.name ?? '';
  }

  async startWriter(): Promise<SteadyWriter> {
    const writer = await SteadyWriter.start({
      ...this.login(undefined, 5000),
      pooled: this.isAutobase,
      everyMs: 50,
      connectMs: 5000,
    });
    await writer.acknowledges(20);
    return writer;
  }

  async lostRows(writer: SteadyWriter): Promise<number[]> {
    const wanted = writer.acknowledged.map(({ id }) => id);
    // The user's load balancer sends some sessions to a lost machine until three checks have timed out.
    const rows = await waitFor('the rows', 90_000, () =>
      query<{ id: string }>(this.login(), 'SELECT id FROM steady'),
    );
    const present = new Set(rows.map(({ id }) => Number(id)));
    return wanted.filter((id) => !present.has(id));
  }

  /** Subscribes db9 to the writer's table, through a permanent slot. */
  async subscribe(): Promise<void> {
    await query(this.login(), 'CREATE PUBLICATION steady FOR TABLE steady');
    await this.db(1).run(
      `${this.ctl} edit-config --force -q -s 'slots.steady={type: logical, database: postgres, plugin: pgoutput}'`,
    );
    await psql(
      this.db(9),
      `CREATE TABLE steady (id bigint PRIMARY KEY, at timestamptz);
      CREATE SUBSCRIPTION steady CONNECTION 'host=${this.db(9).address} port=${this.login().port} password=${PASSWORD}'
      PUBLICATION steady WITH (create_slot = false)`,
    );
    const slot = "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'steady'";
    for (const { name, address } of this.members)
      await waitFor(
        `the slot on ${name}`,
        180_000,
        async () => (await query(this.login(address, 5432), slot))[0],
        1000,
      );
    await this.settle();
  }

  async #startStore(): Promise<void> {
    if (this.kind.store === 'zookeeper') {
      await this.db(9).run(
        'sudo systemd-run -u zookeeper /usr/share/zookeeper/bin/zkServer.sh start-foreground',
      );
      return;
    }
    const { scheme } = this;
    const peers = this.members.map(({ name, address }) => `${name}=${scheme}://${address}:2380`);
    await Promise.all(
      this.members.map(async (one) => {
        await write(
          one,
          '/etc/default/etcd',
          `ETCD_NAME=${one.name}
ETCD_DATA_DIR=/var/lib/etcd/patroni
ETCD_INITIAL_CLUSTER=${peers}
ETCD_INITIAL_ADVERTISE_PEER_URLS=${scheme}://${one.address}:2380
ETCD_ADVERTISE_CLIENT_URLS=${scheme}://${one.address}:2379
ETCD_LISTEN_PEER_URLS=${scheme}://0.0.0.0:2380
ETCD_LISTEN_CLIENT_URLS=${scheme}://0.0.0.0:2379
${this.isAutobase ? await autobase.secureEtcd(one) : ''}`,
        );
        await one.run('sudo systemctl enable --now etcd');
      }),
    );
  }

  /** db9 stands for Autobase's virtual address. The others have the intervals of Patroni's example. */
  async #startBalancers(): Promise<void> {
    const listener = (role: string, port: number): string => `listen ${role}
  bind *:${port}
  option httpchk OPTIONS /${role}
  http-check expect status 200
  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
${[1, 2, 3, 4].map((n) => `  server db${n} ${this.machines.subnet}1${n}:5432 check port 8008`).join('\n')}`;
    const timeouts = ['client 30m', 'server 30m', 'connect 4s', 'check 5s'].map(
      (one) => `  timeout ${one}`,
    );
    const text = [
      'global',
      '  maxconn 100',
      'defaults',
      '  mode tcp',
      ...timeouts,
      listener('primary', 5000),
      listener('replica', 5001),
    ];
    for (const one of this.isAutobase ? this.machines.all : [this.db(9)]) {
      const own = this.isAutobase
        ? autobase.haproxyConfig(one, this.machines.subnet)
        : text.join('\n');
      await write(one, '/etc/haproxy/haproxy.cfg', own);
      await one.run('sudo systemctl enable --now haproxy');
    }
  }

  async #writeFiles(machine: Machine): Promise<void> {
    const { files, store } = this.kind;
    const hosts =
      store === 'etcd3'
        ? this.members.map(({ address }) => `${address}:2379`)
        : [`${this.db(9).address}:2181`];
    const network = `${this.machines.subnet}0/24`;
    if (files === 'autobase')
      return await autobase.installPatroni(machine, {
        version: this.version,
        hosts,
        network,
        password: PASSWORD,
        archives: !this.kind.withoutArchive,
      });
    if (files === 'debian') {
      await write(machine, '/etc/patroni/dcs.yml', stringify({ [store]: { hosts: hosts.join() } }));
      await machine.run(
        asRoot(`pg_createconfig_patroni --hostip=${machine.address} --network=${network} ${this.version} main
        sed -i -e 's/^      password:$/& ${PASSWORD}/' -e '/^      pg_hba:/a\\      - host all all ${network} md5' \\
          -e '/^      parameters:/a\\        wal_level: logical\\n        archive_mode: "on"' ${this.file}`),
      );
      return;
    }
    const { name, address } = machine;
    const config = {
      scope: 'shop',
      name,
      restapi: {
        listen: '0.0.0.0:8008',
        connect_address: `${address}:8008`,
        authentication: { username: 'ops', password: PASSWORD },
      },
      [store]: { hosts },
      bootstrap: {
        dcs: {
          postgresql: {
            use_pg_rewind: true,
            parameters: { wal_level: 'logical', archive_mode: 'on' },
          },
        },
        initdb: ['data-checksums', { 'auth-local': 'trust' }, { 'auth-host': 'md5' }],
        pg_hba: [`host replication replicator ${network} md5`, `host all all ${network} md5`],
      },
      postgresql: {
        listen: '0.0.0.0:5432',
        connect_address: `${address}:5432`,
        data_dir: this.dataDir,
        bin_dir: `/usr/lib/postgresql/${this.version}/bin`,
        authentication: {
          superuser: { username: 'postgres', password: PASSWORD },
          replication: { username: 'replicator' },
        },
        callbacks: { on_role_change: '/usr/local/bin/on-role' },
        parameters: { ssl: 'on', ssl_cert_file: CERTIFICATE, ssl_key_file: CERTIFICATE },
        basebackup: [{ checkpoint: 'fast' }],
      },
      tags: { rack: name },
    };
    const inFile = files === 'tenure';
    if (inFile)
      Object.assign(config.postgresql.authentication.replication, { password: 'rep-pass' });
    await write(machine, this.file, stringify(config, { version: '1.1' }));
    await write(
      machine,
      `/etc/systemd/system/${this.unit}.service.d/own.conf`,
      `[Service]\nEnvironment=SITE=north ${inFile ? '' : 'PATRONI_REPLICATION_PASSWORD=rep-pass'}`,
    );
  }
}
