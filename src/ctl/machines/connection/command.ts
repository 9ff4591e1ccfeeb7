/** `tenurectl connection`, and its short form in the report of `init` and `join`. */

import { readFile } from 'node:fs/promises';
import { accessListOf, proxiesAreClosed } from '../../../config/access.ts';
import type { Cluster, Snapshot } from '../../../machines/cluster.ts';
import { clientsCa } from '../../../machines/layout.ts';
import type { Machine } from '../../../machines/settings.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { type ConnectionOptions, DRIVERS } from '../arguments.ts';
import { ANSWER_LIMIT_NOTE, DRIVER_SETTINGS, libpq } from './drivers.ts';
import { certificateProblem } from './served-certificate.ts';
import { type Target, targetOf } from './target.ts';

const NO_DIRECT_ROUTE =
  'node-postgres cannot choose among servers; for the direct route, use tenure-client';

export async function printConnection(
  terminal: Terminal,
  cluster: Cluster,
  options: ConnectionOptions,
): Promise<void> {
  const { machine } = cluster;
  const { driver, direct, pgbouncer } = options;
  if (direct && driver === 'node-postgres') throw new Error(NO_DIRECT_ROUTE);
  if (pgbouncer && driver === 'tenure-client')
    throw new Error('tenure-client connects directly to PostgreSQL; leave out --pgbouncer');
  if (pgbouncer && !machine.cluster.pgbouncer)
    throw new Error('PgBouncer is off; run tenurectl edit-config -s tenure.pgbouncer=true');
  const snapshot = await cluster.read();
  const target = targetOf(machine, snapshot, options);
  const other = snapshot.registry.site?.other;
  if (other && target.direct && driver === 'node-postgres')
    throw new Error(`${NO_DIRECT_ROUTE}, or name the proxy of one site with --host`);
  if (other && !target.direct)
    terminal.warn(
      `Warning: these settings find the primary only while it is not at ${other.scope}.`,
    );
  terminal.say(driver ? DRIVER_SETTINGS[driver].text(target) : overview(machine, snapshot, target));
  if (driver && !target.direct && proxiesAreClosed(snapshot.view))
    terminal.warn(`Warning: clients may connect from ${clientsOf(snapshot)}.`);
  if (machine.cluster.former?.own_certificate && !pgbouncer)
    return terminal.warn(
      'Note: PostgreSQL has your own certificate, which was not checked. Give its CA with --ca-file, and a name that every member has with --host.',
    );
  const ca = await readFile(machine.layout.caCert, 'utf8');
  const port = pgbouncer ? machine.ports.pgbouncer : machine.ports.postgres;
  const elsewhere = other?.machines.map(({ address }) => address) ?? [];
  const hosts = target.hosts.filter((host) => !elsewhere.includes(host));
  const checks = snapshot.registry.machines
    .filter(({ witness }) => !witness)
    .map(async ({ name, address }) => {
      const problem = await certificateProblem({ host: address, port }, ca, hosts);
      return problem === null ? [] : `Warning: the certificate on ${name} ${problem}.`;
    });
  for (const warning of (await Promise.all(checks)).flat()) terminal.warn(warning);
}

function overview({ layout, cluster }: Machine, snapshot: Snapshot, target: Target): string {
  const sections = DRIVERS.map((driver) => {
    const { title, text } = DRIVER_SETTINGS[driver];
    const body = target.direct && driver === 'node-postgres' ? NO_DIRECT_ROUTE : text(target);
    return `${title}:\n${body.replace(/^/gm, '  ')}\n\n`;
  });
  const notes = [
    target.longStatements ? '' : `${ANSWER_LIMIT_NOTE}\n`,
    target.pooled
      ? `For LISTEN, session locks, temporary tables and migrations, leave out --pgbouncer.\n`
      : '',
  ];
  return `${sections.join('')}Each client needs a copy of ${cluster.former?.own_certificate ? target.caFile : clientsCa(layout)}, and the password: in PGPASSWORD, or for JDBC in the property password.
${notes.join('')}Clients may connect from ${clientsOf(snapshot)}.`;
}

function clientsOf({ view }: Snapshot): string {
  if (proxiesAreClosed(view))
    return 'the machines only, or directly to PostgreSQL, until you set tenure.client_networks';
  const list = accessListOf(view, 'client_networks');
  if (list === undefined) return 'the last valid tenure.client_networks';
  return `${list === null ? 'any address' : list.join(', ') || 'the machines only'} (tenure.client_networks)`;
}

export function connectionSummary(machine: Machine, snapshot: Snapshot): string {
  const url = (pgbouncer: boolean): string => libpq(targetOf(machine, snapshot, { pgbouncer }));
  return [
    `  Connect:    ${url(false)}`,
    ...(machine.cluster.pgbouncer ? [`  PgBouncer:  ${url(true)}`] : []),
    '  Drivers:    tenurectl connection',
    `  Clients:    ${clientsOf(snapshot)}`,
  ].join('\n');
}
