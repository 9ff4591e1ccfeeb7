/** `tenurectl certificate`. Every machine trusts a new CA before any presents its certificate. Each step can be repeated. */

import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { isReachable } from '../../../base/net/accepts.ts';
import { serviceCommand, sudo } from '../../../base/system-commands.ts';
import { readable } from '../../../base/users/kept-files.ts';
import { pollUntil } from '../../../base/wait.ts';
import { accessListOf } from '../../../config/access.ts';
import type { Known } from '../../../core/model/known.ts';
import type { Cluster, Snapshot } from '../../../machines/cluster.ts';
import { localAddress } from '../../../machines/layout.ts';
import { askStatus, type Status } from '../../../machines/protocol.ts';
import { daemonConfig } from '../../../machines/recovery/local-server.ts';
import {
  type SecretChanges,
  secretValue,
  versionOf,
  withChanges,
} from '../../../machines/secrets/secrets.ts';
import { openSecrets, updateSecrets } from '../../../machines/secrets/store.ts';
import type { Machine } from '../../../machines/settings.ts';
import { askOtherSite } from '../../../machines/sites/trust.ts';
import { certificatesIn, generationOf } from '../../../machines/tls/authority-files.ts';
import {
  CERTIFICATE_SECRET,
  type CompanyCertificate,
  companyCertificate,
  namesIn,
  ROOTS_SECRET,
  secretsFor,
  storedCertificate,
} from '../../../machines/tls/company-certificate.ts';
import { Tools } from '../../../postgres/exec/tools.ts';
import { dataVersion } from '../../../postgres/sql/connect.ts';
import { CtlError } from '../../../procedures/errors.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { CertificateOptions } from '../arguments.ts';
import { checkSize } from '../secret/input.ts';
import { consequences, describe, resultLines, type Wanted, whyNotPresented } from './plan.ts';
import { tryLogin } from './trial-login.ts';

const STEP = { everyMs: 250, limitMs: 60_000 };

type Statuses = Map<string, Known<Status>>;

/** @param key absent: it is in the certificate's file */
export async function readCertificate(
  { machine }: Cluster,
  file: string,
  { key = file, ca }: CertificateOptions,
): Promise<CompanyCertificate> {
  const text = (path: string): Promise<string> =>
    readFile(readable(path), 'utf8').catch((error: unknown) => {
      throw new Error(`${path} cannot be read: ${messageOf(error)}`);
    });
  const files = {
    chain: await text(file),
    key: await text(key),
    authorities: ca === undefined ? '' : await text(ca),
  };
  try {
    if (key === file && !files.key.includes('PRIVATE KEY'))
      throw new Error('it holds no private key; name that file with --key');
    const found = await companyCertificate(files);
    if (generationOf(String(found.root), machine.scope) !== null)
      throw new Error("it is from the cluster's own CA, which a rotation replaces");
    if (namesIn(found.leaf).length === 0) throw new Error('it names no host');
    await tryLogin(found, await presentBinDir(machine), localAddress(machine.address));
    return found;
  } catch (cause) {
    throw new Error(`${file} cannot be used: ${messageOf(cause)}`, { cause });
  }
}

/** A major upgrade leaves `bin_dir` unchanged. */
async function presentBinDir({ layout }: Machine): Promise<string> {
  const { postgresql, tenure } = daemonConfig(layout);
  const version = await dataVersion({ dataDir: postgresql.data_dir }).catch(() => null);
  return dirname(
    new Tools(postgresql.bin_dir, undefined, tenure.state_dir).find('postgres', version),
  );
}

export async function changeCertificate(
  terminal: Terminal,
  cluster: Cluster,
  wanted: Wanted,
  { force, dryRun }: CertificateOptions,
): Promise<void> {
  const snapshot = await cluster.read();
  const { secrets } = await openSecrets(cluster.machine.layout, snapshot);
  const present = storedCertificate(secrets);
  await refuseObstacles(cluster, snapshot);
  terminal.say(describe(wanted));
  const warnings = consequences(present, wanted, ownNames(snapshot));
  for (const warning of warnings) terminal.warn(`Warning: ${warning}`);
  if (dryRun) return terminal.say('Dry run, nothing was changed.');
  if (warnings.length > 0 && !force && !(await terminal.confirm('Change the certificate?')))
    throw new CtlError('Aborted. Nothing was changed.');

  const trusted = certificatesIn(secretValue(secrets, ROOTS_SECRET) ?? '');
  const roots = [...new Set([...trusted, ...(wanted ? [String(wanted.root)] : [])])].join('');
  const trust = [ROOTS_SECRET, roots || null] as const;
  await store(cluster, new Map([trust]));
  // The roots are stored again, because another run may have changed them meanwhile.
  const statuses = await store(
    cluster,
    new Map([trust, [CERTIFICATE_SECRET, wanted?.pem ?? null]]),
    (status) => whyNotPresented(status, wanted),
  );
  await store(cluster, secretsFor(wanted));
  for (const line of resultLines(statuses)) terminal.say(line);
  const other = snapshot.registry.site?.other.scope;
  if (other) terminal.say(`${other} follows by itself; check it with tenurectl connection there.`);
  if (warnings.length > 0)
    terminal.say(`Print the clients' new settings with: ${sudo('tenurectl connection')}`);
}

const databaseMachines = ({ registry }: Snapshot) =>
  registry.machines.filter(({ witness }) => !witness).sort((a, b) => a.name.localeCompare(b.name));

function ownNames(snapshot: Snapshot): string[] {
  const machines = databaseMachines(snapshot).flatMap(({ name, address }) => [name, address]);
  return [...(accessListOf(snapshot.view, 'dns_names') ?? []), ...machines];
}

/** A machine that cannot follow would reject the others' certificate, and so stop replicating. */
async function refuseObstacles({ machine }: Cluster, snapshot: Snapshot): Promise<void> {
  const refuse = (why: string): never => {
    throw new Error(`${why}. Nothing was changed`);
  };
  const { site } = snapshot.registry;
  if (snapshot.view.adoption === 'open') refuse('the adoption is open; finish it first');
  if (site && !site.leads) refuse(`run this at the primary site, ${site.other.scope}`);
  const report = site && (await askOtherSite(machine, site.other, {}));
  if (report?.known && 'refusal' in report.value)
    refuse(`${report.value.scope} ${report.value.refusal}`);
  const checks = databaseMachines(snapshot).map(async ({ name, address }) => {
    const status = await askStatus(machine, address);
    if (status.known && status.value.secretsLoaded === undefined)
      refuse([`${name} does not load secrets now`, ...status.value.problems].join('; '));
    if (!status.known && (await isReachable(address, machine.ports.postgres)))
      refuse(
        `PostgreSQL runs on ${name}, but its tenure-machine does not answer; run ${sudo(serviceCommand('restart', 'tenure-machine'))} there`,
      );
  });
  await Promise.all(checks);
}

/** Changes the secrets, and waits until every running machine has loaded them and `whyNot` finds nothing. */
async function store(
  cluster: Cluster,
  changes: SecretChanges,
  whyNot: (status: Status) => string | null = () => null,
): Promise<Statuses> {
  await updateSecrets(cluster, (secrets) => {
    const next = withChanges(secrets, changes, clock.wall().getTime());
    checkSize(next);
    return next;
  });
  const look = async (): Promise<{ statuses: Statuses; late: string[] }> => {
    const snapshot = await cluster.read();
    const version = versionOf((await openSecrets(cluster.machine.layout, snapshot)).secrets);
    const answers = databaseMachines(snapshot).map(
      async ({ name, address }) => [name, await askStatus(cluster.machine, address)] as const,
    );
    const statuses = new Map(await Promise.all(answers));
    const late = [...statuses].flatMap(([name, answer]) => {
      if (!answer.known) return [];
      const status = answer.value;
      const why = status.secretsLoaded === version ? whyNot(status) : 'has not loaded the change';
      return why === null ? [] : [`${name} ${why}`, ...status.problems].join('; ');
    });
    return { statuses, late };
  };
  const { statuses, late } = await pollUntil(clock, STEP, look, (one) => one.late.length === 0);
  if (late.length > 0)
    throw new Error(`${late.join('. ')}. Remove the cause, and run this command again`);
  return statuses;
}
