/** A machine with the hardened unit of deploy/systemd, and the daemons that it runs side by side. */
import { join } from 'node:path';
import { stringify } from 'yaml';
import { CHECKOUT, waitFor } from '../../support/lab/index.ts';
import { told } from './composed.ts';
import { Machine } from './machines.ts';

const UNITS = '/etc/systemd/system';

/** 8008 for 5432, and so on: clear of the ports of Debian's services, such as PgBouncer's 6432. */
const restPort = (port: number) => port - 5432 + 8008;

export function createMachine(): Promise<Machine> {
  const folder = join(CHECKOUT, 'deploy/systemd');
  return Machine.create({
    name: 'hardened',
    address: '127.0.0.1',
    container: `tenure-hardened-${process.pid}`,
    image: told('TENURE_TEST_LAB'),
    user: 'root',
    flags: [
      '--entrypoint=',
      '--no-healthcheck',
      '--tmpfs=/tmp',
      `--volume=${folder}/tenure@.service:${UNITS}/tenure@.service:ro`,
      `--volume=${folder}/hardened.conf:${UNITS}/tenure@.service.d/hardened.conf:ro`,
    ],
    beforeBoot: 'ln -sf /usr/local/bin/tenure /usr/bin/tenure',
  });
}

/** The configuration of `tenure@name`, with PostgreSQL at `port` and REST at `restPort(port)`. */
export async function configure(
  machine: Machine,
  name: string,
  port: number,
  more: object = {},
): Promise<void> {
  const config = {
    scope: 'booted',
    name,
    restapi: { listen: `127.0.0.1:${restPort(port)}` },
    etcd3: { hosts: '127.0.0.1:2379' },
    bootstrap: { dcs: { ttl: 30, loop_wait: 10, retry_timeout: 10 }, initdb: ['data-checksums'] },
    postgresql: {
      listen: `127.0.0.1:${port}`,
      data_dir: `/var/lib/postgresql/${name}`,
      pgpass: `/var/lib/postgresql/pgpass-${name}`,
      authentication: {
        superuser: { username: 'postgres', password: 'geheim' },
        replication: { username: 'replicator', password: 'geheim' },
      },
      parameters: { unix_socket_directories: '/run/postgresql' },
      pg_hba: [
        'local all all peer',
        'host all all 127.0.0.1/32 scram-sha-256',
        'host replication all 127.0.0.1/32 scram-sha-256',
      ],
    },
    ...more,
  };
  const text = Buffer.from(stringify(config, { version: '1.1' })).toString('base64');
  await machine.run(
    `mkdir -p /etc/tenure && echo ${text} | base64 -d > /etc/tenure/${name}.yml && chown postgres /etc/tenure/${name}.yml`,
  );
}

/** Waits until GET `path` of the daemon with PostgreSQL at `port` is 200. */
export async function answers(machine: Machine, port: number, path: string): Promise<void> {
  await waitFor(
    `${path} of ${port}`,
    60_000,
    async (seen) => {
      const { code, output } = await machine.type(
        `tenure-health ${path} http://127.0.0.1:${restPort(port)}`,
      );
      seen(output);
      return code === 0;
    },
    250,
  );
}

/** Waits until the unit's journal has this text. */
export async function says(machine: Machine, unit: string, text: string): Promise<void> {
  await waitFor(
    `${JSON.stringify(text)} of ${unit}`,
    60_000,
    async (seen) => {
      const journal = await machine.run(`journalctl --no-pager -o cat -u ${unit}`);
      seen(journal.slice(-1500));
      return journal.includes(text);
    },
    250,
  );
}
