/** `tenurectl connection`, and its short form in the report of `init` and `join`. */

import { readFile } from 'node:fs/promises';
import { accessListOf, proxiesAreClosed } from '../../../config/access.ts';
import { sortsDifferently } from '../../../core/model/collations.ts';
import type { Cluster, Snapshot } from '../../../machines/cluster.ts';
import { clientsCa, companyCa } from '../../../machines/layout.ts';
import type { Machine } from '../../../machines/settings.ts';
import {
  isValidFor,
  type Served,
  servedCertificate,
} from '../../../machines/tls/served-certificate.ts';
import { presentCompanyCertificate } from '../../../machines/tls/server-certificate.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { type ConnectionOptions, DRIVERS } from '../arguments.ts';
import { DRIVER_SETTINGS } from './drivers.ts';
import { ANSWER_SECONDS } from './parameters.ts';
import { targetOf } from './target.ts';
import { libpq } from './urls.ts';

const ANSWER_LIMIT_NOTE = `JDBC and postgres.js give up on a statement after ${ANSWER_SECONDS} s, and libpq and asyncpg on a COPY that is blocked for 10 s.
For migrations, reports and bulk loads, print the settings with --long-statements.`;
const POOLED_NOTE = `For LISTEN, session locks, temporary tables, migrations and pg_dump, leave out --pgbouncer.
After a migration, run tenurectl renew-pools.`;
const NO_LAG_LIMIT_NOTE =
  'Note: the direct route also reads from a standby that is far behind, because tenure.maximum_lag_on_reads holds only in the proxies.';

export async function printConnection(
  terminal: Terminal,
  cluster: Cluster,
  options: ConnectionOptions,
): Promise<void> {
  const { machine } = cluster;
  const { driver, pgbouncer } = options;
  if (pgbouncer && driver === 'tenure-client')
    throw new Error('tenure-client connects directly to PostgreSQL; leave out --pgbouncer');
  if (pgbouncer && !machine.cluster.pgbouncer)
    throw new Error('PgBouncer is off; run tenurectl edit-config -s tenure.pgbouncer=true');
  const snapshot = await cluster.read();
  const company = presentCompanyCertificate(machine.layout);
  const target = targetOf(machine, snapshot, options, company);
  const other = snapshot.registry.site?.other;
  const settings = driver && DRIVER_SETTINGS[driver];
  const obstacle = settings?.obstacle?.(target);
  if (obstacle) throw new Error(obstacle);
  if (other && !target.direct && driver !== 'tenure-client')
    terminal.warn(
      target.replicas
        ? `Note: these settings read from this site only. For the other one, run the command at ${other.scope}.`
        : `Warning: these settings find the primary only while it is not at ${other.scope}.`,
    );
  terminal.say(settings ? settings.text(target) : overview(machine, snapshot, options));
  if (settings?.note) terminal.warn(`Note: ${settings.note}`);
  if (target.direct && target.replicas && driver !== 'tenure-client') {
    terminal.warn(NO_LAG_LIMIT_NOTE);
    for (const { name } of snapshot.view.members.filter(sortsDifferently))
      terminal.warn(
        `Warning: ${name} has other collation versions, so its answers may be wrong. Leave out its address, or read through the proxies.`,
      );
  }
  if (driver && !target.direct && proxiesAreClosed(snapshot.view))
    terminal.warn(`Warning: clients may connect from ${clientsOf(snapshot)}.`);
  if (machine.cluster.former?.own_certificate && !pgbouncer)
    return terminal.warn(
      'Note: PostgreSQL has your own certificate, which was not checked. Give its CA with --ca-file, and a name that every member has with --host.',
    );
  const ca = await readFile(companyCa(machine.layout) ?? machine.layout.caCert, 'utf8');
  const port = pgbouncer ? machine.ports.pgbouncer : machine.ports.postgres;
  const unnamed = target.servers.hosts.filter((one) => company && !isValidFor(company, one));
  if (unnamed.length > 0 && (driver === undefined || driver === 'tenure-client'))
    terminal.warn(
      `Warning: tenure-client connects to each machine, and your certificate does not name ${unnamed.join(', ')}.`,
    );
  const elsewhere = other?.machines.map(({ address }) => address) ?? [];
  const hosts = target.hosts.filter((host) => !elsewhere.includes(host));
  const checks = snapshot.registry.machines
    .filter(({ witness }) => !witness)
    .map(async ({ name, address }) => {
      const problem = certificateProblem(
        await servedCertificate({ host: address, port }, ca),
        hosts,
        company !== null,
      );
      return problem === null ? [] : `Warning: the certificate on ${name} ${problem}.`;
    });
  for (const warning of (await Promise.all(checks)).flat()) terminal.warn(warning);
}

/** Why `verify-full` would fail under one of `names`. Null: it would not, or the server does not answer. */
function certificateProblem(
  served: Served | 'no-tls' | null,
  names: readonly string[],
  isCompany: boolean,
): string | null {
  if (served === null) return null;
  if (served === 'no-tls') return 'is not in use, because TLS is off';
  if (served.rejection !== null)
    return `is not valid under ${isCompany ? 'your' : "the cluster's"} CA (${served.rejection})`;
  const missing = names.filter((one) => !isValidFor(served.certificate, one));
  if (missing.length === 0) return null;
  const remedy = isCompany
    ? 'give names that it has with --host, or install another with tenurectl certificate set'
    : 'check tenure.dns_names, and that the current tenure-machine runs there';
  return `does not name ${missing.join(', ')}; ${remedy}`;
}

function overview(machine: Machine, snapshot: Snapshot, options: ConnectionOptions): string {
  const { layout, cluster } = machine;
  const company = presentCompanyCertificate(layout);
  const target = targetOf(machine, snapshot, options, company);
  const dumps = target.direct
    ? target
    : targetOf(machine, snapshot, { ...options, pgbouncer: false, replicas: false }, company);
  const sections = DRIVERS.map((driver) => {
    const { title, text, obstacle, note } = DRIVER_SETTINGS[driver];
    const own = driver === 'pg_dump' ? dumps : target;
    const body = obstacle?.(own) ?? [text(own), note ?? []].flat().join('\n');
    return `${title}:\n${body.replace(/^(?=.)/gm, '  ')}\n\n`;
  });
  const notes = [
    target.longStatements ? '' : `${ANSWER_LIMIT_NOTE}\n`,
    target.pooled ? `${POOLED_NOTE}\n` : '',
  ];
  return `${sections.join('')}Each client needs a copy of ${cluster.former?.own_certificate ? target.caFile : (companyCa(layout) ?? clientsCa(layout))}, and the password: in PGPASSWORD, or for JDBC in the property password.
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
  const company = presentCompanyCertificate(machine.layout);
  const url = (pgbouncer: boolean): string =>
    libpq(targetOf(machine, snapshot, { pgbouncer }, company));
  return [
    `  Connect:    ${url(false)}`,
    ...(machine.cluster.pgbouncer ? [`  PgBouncer:  ${url(true)}`] : []),
    '  Drivers:    tenurectl connection',
    `  Clients:    ${clientsOf(snapshot)}`,
  ].join('\n');
}
