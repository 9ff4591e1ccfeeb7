/** HAProxy for a lab, with the very settings of a file in deploy/haproxy; only addresses differ. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { findProgram } from '../../../src/machines/system/programs.ts';
import { fixture } from './failures.ts';
import { CHECKOUT, type Lab, type LabProcess } from './lab.ts';
import { LOOPBACK, type Place } from './place.ts';
import { run } from './run.ts';
import { waitFor } from './wait.ts';

export const DEPLOYED_CONFIG = join(CHECKOUT, 'deploy', 'haproxy', 'haproxy.cfg');
const HTTPCHK_CONFIG = join(CHECKOUT, 'deploy', 'haproxy', 'httpchk.cfg');
const SCRIPT = join(CHECKOUT, 'deploy', 'haproxy', 'tenure.lua');
/** The servers of `primary` in haproxy.cfg show "no check". */
const SERVING = /^(UP|no check)/;

/** Debian installs it in /usr/sbin, which is not in every user's PATH. */
const INSTALLED = findProgram('haproxy') ?? 'haproxy';
const OTHER_FOLDERS = process.env.TENURE_LAB_OTHER_HAPROXY_DIRS?.split(':').filter(Boolean) ?? [];
/** The installed HAProxy, and those of scripts/env/other-haproxies.sh. */
export const HAPROXY_PROGRAMS = [INSTALLED, ...OTHER_FOLDERS.map((one) => join(one, 'haproxy'))];

export interface Backend {
  readonly name: string;
  /** Default: this machine's loopback. */
  readonly address?: string;
  readonly postgresPort: number;
  readonly restPort: number;
}

export interface ProxyPorts {
  readonly primary: number;
  readonly replicas: number;
  readonly stats: number;
  readonly retry: number;
}

export interface HAProxyOptions {
  /** Uses httpchk.cfg instead of haproxy.cfg. */
  readonly httpchk?: boolean;
  /** Adds rules of an operator that drop cancel requests, and so wait for the client's first bytes. */
  readonly dropCancels?: boolean;
  /** Appended to the `default-server` line of the `defaults` section. */
  readonly serverOptions?: string;
  /** A second address for the primary's port, for clients in other network namespaces. */
  readonly alsoOn?: string;
  /** The machine on which it runs. The primary's port is then on that machine's address, and `up` does not work. */
  readonly place?: Place;
  readonly adminSocket?: string;
  readonly program?: string;
}

const DROP_CANCELS = `\
    tcp-request content reject if { req.payload(4,4) -m bin 04d2162e }
    tcp-request content accept if { req.len ge 8 }
`;

/** The deployed configuration with these servers and listening ports. */
export function labConfig(
  deployed: string,
  backends: readonly Backend[],
  ports: ProxyPorts,
): string {
  const listeners: Readonly<Record<string, number>> = {
    5000: ports.primary,
    5001: ports.replicas,
    7000: ports.stats,
    7001: ports.retry,
  };
  return deployed
    .replaceAll(/^( +server node.*\n)(?: +server node.*\n)*/gm, (_all, first: string) =>
      backends.map((backend) => serverLine(first, backend)).join(''),
    )
    .replaceAll(/^ +bind .*:(\d+)/gm, (_line, port: string) => {
      if (listeners[port] === undefined)
        throw new Error(`the lab has no replacement for HAProxy's port ${port}`);
      return `    bind 127.0.0.1:${listeners[port]}`;
    })
    .replaceAll(/(?<=_retry 127\.0\.0\.1:)7001\b/g, String(ports.retry))
    .replace('lua-load tenure.lua', () => `lua-load '${SCRIPT}'`);
}

function serverLine(example: string, backend: Backend): string {
  return example
    .replace('10.0.0.11', backend.address ?? LOOPBACK.address)
    .replaceAll(/\b(5432|8008)\b/g, (port) =>
      String(port === '5432' ? backend.postgresPort : backend.restPort),
    )
    .replaceAll('node1', backend.name);
}

/** Throws with HAProxy's own words when the file is not valid. */
export async function validate(file: string, program = INSTALLED): Promise<void> {
  await run([program, '-c', '-f', file]);
}

export class HAProxy {
  readonly ports: ProxyPorts;
  readonly process: LabProcess;

  private constructor(ports: ProxyPorts, process: LabProcess) {
    this.ports = ports;
    this.process = process;
  }

  /** Starts it and waits until it listens. */
  static async start(
    lab: Lab,
    backends: readonly Backend[],
    {
      httpchk = false,
      dropCancels = false,
      serverOptions = '',
      place,
      alsoOn = place?.address,
      adminSocket,
      program = INSTALLED,
    }: HAProxyOptions = {},
  ): Promise<HAProxy> {
    const variant = [httpchk && 'httpchk', dropCancels && 'cancels', place?.address];
    const folder = lab.path(['haproxy', ...variant].filter(Boolean).join('-'));
    const ports = {
      primary: await lab.port(),
      replicas: await lab.port(),
      stats: await lab.port(),
      retry: await lab.port(),
    };
    const file = join(folder, 'haproxy.cfg');
    const deployed = readFileSync(httpchk ? HTTPCHK_CONFIG : DEPLOYED_CONFIG, 'utf8').replace(
      /default-server .*/,
      (line) => `${line} ${serverOptions}`,
    );
    const chosen = dropCancels
      ? deployed.replace('default-server weight 0\n', `$&${DROP_CANCELS}`)
      : deployed;
    const bind = alsoOn === undefined ? '' : `    bind ${alsoOn}:${ports.primary}\n`;
    const admin = adminSocket ? `    stats socket ${adminSocket} level admin\n` : '';
    writeFileSync(
      file,
      labConfig(chosen, backends, ports)
        .replace('listen primary\n', `$&${bind}`)
        .replace(/^global\n/m, `$&${admin}`),
    );
    await validate(file, program);
    const running = await lab.spawn([...(place?.enter ?? []), program, '-db', '-f', file], {
      name: 'haproxy',
      cwd: folder,
    });
    const listens = waitFor('HAProxy to listen', 5000, (seen) => {
      if (!running.isAlive()) seen(`it ended: ${running.tail()}`);
      if (adminSocket !== undefined && !existsSync(adminSocket)) return false;
      return place ? accepts(ports.primary, place.address) : accepts(ports.stats);
    });
    await fixture(listens);
    return new HAProxy(ports, running);
  }

  /** The servers that pass their check in a section. A primary must also have a weight, and pass in `leader`, if there is one. */
  async up(section: 'primary' | 'replicas'): Promise<readonly string[]> {
    const response = await fetch(`http://127.0.0.1:${this.ports.stats}/;csv`, {
      signal: AbortSignal.timeout(2000),
    });
    const rows = (await response.text()).split('\n').map((line) => line.split(','));
    const status = rows[0]?.indexOf('status') ?? -1;
    const weight = rows[0]?.indexOf('weight') ?? -1;
    const notLeading = rows
      .filter((row) => row[0] === 'leader' && !row[status]?.startsWith('UP'))
      .map((row) => row[1]);
    return rows
      .filter((row) => row[0] === section && SERVING.test(row[status] ?? ''))
      .filter(
        (row) => section !== 'primary' || (row[weight] !== '0' && !notLeading.includes(row[1])),
      )
      .map((row) => row[1] ?? '')
      .filter((name) => !['BACKEND', 'FRONTEND', '_retry'].includes(name));
  }
}

function accepts(port: number, host = LOOPBACK.address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host });
    const done = (result: boolean) => {
      socket.destroy();
      resolve(result);
    };
    socket.once('connect', () => done(true));
    socket.once('error', () => done(false));
  });
}
