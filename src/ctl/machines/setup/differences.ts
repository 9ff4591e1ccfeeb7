/**
 * Compares the options of a repeated `init` or `join` with the machine. An option may have the value that the machine
 * was set up with, or the one that it has now. Any other value is refused, because the command would not apply it.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { clock, within } from '../../../base/clock.ts';
import { orElse } from '../../../base/errors.ts';
import { exists, readIfThere } from '../../../base/files.ts';
import { valueAt } from '../../../base/objects.ts';
import { sudo } from '../../../base/system-commands.ts';
import { cachedDynamic } from '../../../config/cluster-backup.ts';
import { loadConfig } from '../../../config/load.ts';
import { type AccessKey, accessSettings } from '../../../config/schema/access.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import { fetchAuthority } from '../../../machines/protocol.ts';
import { parseToken } from '../../../machines/registry.ts';
import { type Machine, readDocument, textAt } from '../../../machines/settings.ts';
import { readSite } from '../../../machines/sites/trust.ts';
import { certificatesIn } from '../../../machines/tls/authority-files.ts';
import { fingerprintOf } from '../../../machines/tls/certificates.ts';
import type { InitOptions, JoinOptions, SetupOptions } from '../arguments.ts';
import { addressFrom, memoryFrom, readOnlyFrom } from '../option-values.ts';
import { accessFrom } from './access-options.ts';
import { readJournal } from './backups/journal.ts';
import { requestOf } from './backups/options.ts';
import { contactAddress } from './contact.ts';
import { isChosen } from './data-directory.ts';
import { clusterFrom } from './first-machine.ts';
import type { Host } from './install.ts';
import { majorVersionIn, wantedVersion } from './postgres-version.ts';

const CONTACT_MS = 3000;
const EDIT_CONFIG = 'tenurectl edit-config';

type Value = string | number | boolean | undefined;

interface Comparison {
  /** Undefined: the option was left out. */
  readonly given: Value;
  readonly atSetup: Value;
  /** Only for what can change after the set-up. */
  readonly now?: Value;
  readonly changedWith?: string;
}

type Comparisons = Readonly<Record<string, Comparison>>;

const already = ({ name, address, scope }: Machine): string =>
  `this machine is already ${name} (${address}) in cluster ${scope}`;

const shown = (value: Value): string =>
  typeof value === 'boolean' ? (value ? 'on' : 'off') : String(value ?? '') || 'none';

const megabytes = (bytes: number): string => `${Math.round(bytes / 1024 ** 2)}MB`;

/** @throws Error names every option that the machine neither has nor was set up with */
function compare({ terminal }: Host, machine: Machine, comparisons: Comparisons): void {
  const differing = Object.entries(comparisons)
    .map(([option, one]) => ({ option, ...one, now: one.now ?? one.atSetup }))
    .filter(({ given, now }) => given !== undefined && given !== now);
  const refused = differing
    .filter(({ given, atSetup }) => given !== atSetup)
    .map(({ option, given, now, changedWith }) => {
      const advice = changedWith === undefined ? '' : `; change it with ${changedWith}`;
      return `${option} (it has ${shown(now)}, not ${shown(given)}${advice})`;
    });
  if (refused.length > 0)
    throw new Error(
      `${already(machine)}, and was set up with another ${refused.join(', ')}. Nothing was changed.`,
    );
  for (const { option, given, now } of differing)
    terminal.warn(
      `Warning: ${option} was changed from ${shown(given)} to ${shown(now)} after the set-up, and stays so.`,
    );
}

async function ofMachine(
  machine: Machine,
  command: 'init' | 'join',
  { name, address, dataDir, zone, memory }: SetupOptions,
): Promise<Comparisons> {
  const used = machine.first || machine.second_site ? 'init' : 'join';
  if (used !== command) throw new Error(`${already(machine)}; it was set up by ${used}`);
  const config: unknown = (await readDocument(machine.layout.tenure))?.toJS();
  const ownDataDir = dataDirOf(machine);
  return {
    '--name': { given: name, atSetup: machine.name },
    '--address': {
      given: address && addressFrom(address),
      atSetup: machine.address,
      changedWith: 'tenurectl member set-address',
    },
    '--data-dir': {
      given: dataDir && isChosen(dataDir, machine) ? ownDataDir : dataDir,
      atSetup: ownDataDir,
    },
    '--zone': { given: zone, atSetup: machine.zone, now: textAt(config, 'tags.zone') },
    '--memory': {
      given: memory && megabytes(memoryFrom(memory)),
      atSetup: megabytes(machine.memory_bytes),
    },
  };
}

/** The daemon's copy of the cluster's settings, and the version of its data. Both are unknown before its first start. */
async function presentState({ layout }: Machine): Promise<{ dynamic: unknown; version?: number }> {
  const config = orElse(() => loadConfig(layout.tenure, {}).config, null);
  if (config === null) return { dynamic: null };
  const version = await readIfThere(join(config.postgresql.data_dir, 'PG_VERSION'));
  return { dynamic: await cachedDynamic(config), ...(version && { version: Number(version) }) };
}

/** The programs of the first version may have been removed after a major upgrade. Any older version is then accepted. */
async function firstVersion(machine: Machine, given: number, now = 0): Promise<number | undefined> {
  const installed = await majorVersionIn(machine.bin_dir ?? '/').catch(() => null);
  return installed ?? (given < now ? given : undefined);
}

async function ofCluster(host: Host, machine: Machine, options: InitOptions): Promise<Comparisons> {
  const { cluster, layout } = machine;
  const wanted = clusterFrom(host, options);
  const journal = await readJournal(layout);
  if (options.restoreFrom !== undefined && journal?.restore?.request !== requestOf(options))
    throw new Error(
      `${already(machine)}, which was not restored with these options; use a new machine, or run tenurectl leave first. To take this cluster back in time, use tenurectl backup restore --in-place`,
    );
  const { dynamic, version } = await presentState(machine);
  const givenVersion = wantedVersion(options.postgresVersion, null) ?? undefined;
  const list = (key: AccessKey): Comparison => ({
    given: accessFrom(options)[key]?.toSorted().join(),
    atSetup: machine.access?.[key]?.toSorted().join(),
    now: accessSettings[key]
      .safeParse(valueAt(dynamic, ['tenure', key]))
      .data?.toSorted()
      .join(),
    changedWith: EDIT_CONFIG,
  });
  const repository = journal?.backup?.repository ?? cluster.backup_repository;
  return {
    '--postgres-version': {
      given: givenVersion,
      atSetup: givenVersion && (await firstVersion(machine, givenVersion, version)),
      now: version,
      changedWith: 'tenurectl upgrade',
    },
    // machine.yml follows the cluster's setting, but PgBouncer's file stays when it is turned off.
    '--pgbouncer': {
      given: options.pgbouncer,
      atSetup: await exists(layout.pgbouncer),
      now: cluster.pgbouncer,
      changedWith: EDIT_CONFIG,
    },
    '--client-networks': list('client_networks'),
    '--dns-name': list('dns_names'),
    '--backup-repository': {
      given: options.backupRepository,
      atSetup: typeof repository === 'string' ? repository : undefined,
      now: textAt(dynamic, 'tenure.backup.repository'),
      changedWith: EDIT_CONFIG,
    },
    '--etcd': { given: !wanted.own_etcd, atSetup: !cluster.own_etcd },
    '--port-offset': { given: wanted.port_offset, atSetup: cluster.port_offset },
    '--certificate-lifetime': {
      given: `${wanted.certificate_seconds}s`,
      atSetup: `${cluster.certificate_seconds}s`,
    },
    '--adopt': { given: options.adopt, atSetup: cluster.adopted !== undefined },
  };
}

export async function compareInit(
  host: Host,
  machine: Machine,
  options: InitOptions,
): Promise<void> {
  const isSecondSite = machine.second_site === true;
  const wantsSite = options.standbyOf === undefined ? undefined : true;
  compare(host, machine, {
    '--scope': { given: options.scope, atSetup: machine.scope },
    '--standby-of': { given: wantsSite, atSetup: isSecondSite },
    ...(await ofMachine(machine, 'init', options)),
    // A second site takes these from the first.
    ...(isSecondSite || wantsSite ? {} : await ofCluster(host, machine, options)),
  });
}

export async function compareJoin(
  host: Host,
  machine: Machine,
  options: JoinOptions,
): Promise<void> {
  compare(host, machine, {
    ...(await ofMachine(machine, 'join', options)),
    '--witness': { given: options.witness === true, atSetup: machine.witness },
    '--read-only': { given: options.readOnly, atSetup: machine.read_only === true },
    '--delay': { given: readOnlyFrom(options).delay, atSetup: machine.delay },
  });
}

/**
 * Whether `target` and the token belong to a cluster that has none of the `known` CAs. A token from before a rotation
 * names a CA that this machine no longer knows, like the token of another cluster. The two are told apart by asking
 * `target`, which has the token's CA only in the second case. The token is not sent.
 */
async function isOtherCluster(known: string, target: string, token: string): Promise<boolean> {
  const fingerprint = orElse(() => parseToken(token).fingerprint, null);
  if (fingerprint === null || certificatesIn(known).map(fingerprintOf).includes(fingerprint))
    return false;
  const asked = fetchAuthority(contactAddress(target), fingerprint);
  return (await within(clock, CONTACT_MS, target, asked).catch(() => null)) !== null;
}

/** For a repeated `join`. */
export async function refuseOtherCluster(
  machine: Machine,
  target: string,
  token: string,
): Promise<void> {
  if (!(await isOtherCluster(await readFile(machine.layout.caCert, 'utf8'), target, token))) return;
  throw new Error(
    `${already(machine)}, but ${target} and the token have another CA. Either that is another cluster, or this machine has missed a rotation. To join it, run ${sudo('tenurectl leave')} first. Nothing was changed.`,
  );
}

/** For a repeated `init --standby-of`. */
export async function refuseOtherSite(
  machine: Machine,
  target: string,
  token: string,
): Promise<void> {
  const other = (await readSite(machine.layout))?.other;
  if (!(await isOtherCluster(other?.authorities.join('') ?? '', target, token))) return;
  const link = other
    ? `is linked with ${other.scope}, but ${target} and the token have another CA`
    : 'is no longer linked with another site';
  throw new Error(
    `${already(machine)}, which ${link}. To renew the link with the first site, run ${sudo('tenurectl rejoin-site --with ADDRESS --token TOKEN')}. To follow another cluster, run ${sudo('tenurectl leave')} first. Nothing was changed.`,
  );
}
