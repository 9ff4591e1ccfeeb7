/** `tenurectl secret`. */

import { repositoryProblem } from '../../../backup/access-check.ts';
import { clock } from '../../../base/clock.ts';
import { sudo } from '../../../base/system-commands.ts';
import { pollUntil } from '../../../base/wait.ts';
import { repositoriesOf } from '../../../config/backup.ts';
import { cachedDynamic, withClusterBackup } from '../../../config/cluster-backup.ts';
import { loadConfig } from '../../../config/load.ts';
import { NOTIFY_PREFIX } from '../../../config/notifications.ts';
import type { Known } from '../../../core/model/known.ts';
import type { Cluster, Snapshot } from '../../../machines/cluster.ts';
import { askStatus, type Status } from '../../../machines/protocol.ts';
import {
  type SecretChanges,
  type Secrets,
  secretValue,
  versionOf,
  withChanges,
} from '../../../machines/secrets/secrets.ts';
import { openSecrets, updateSecrets } from '../../../machines/secrets/store.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { type Format, printRows } from '../../formats.ts';
import { overriddenSecrets, problemAfter, replacedPassphrases } from './backup-guard.ts';
import { FORMER_PASSPHRASE, formerValues } from './former-values.ts';
import { checkName, checkSize, fits } from './input.ts';

const DELIVERY_MS = 20_000;
const POLL_MS = 200;

export function refuseWitness({ machine }: Cluster): void {
  if (machine.witness) throw new Error('a witness has no secrets; run this on a database machine');
}

export async function listSecrets(
  terminal: Terminal,
  cluster: Cluster,
  format: Format,
): Promise<void> {
  refuseWitness(cluster);
  const { secrets } = await openSecrets(cluster.machine.layout, await cluster.read());
  const rows = secrets.flatMap(({ name, value, at }) =>
    value === null ? [] : [[name, new Date(at).toISOString()]],
  );
  printRows(terminal, format, [{ title: 'Name' }, { title: 'Changed' }], rows);
  if (format === 'pretty' && rows.length > 0) reportDelivery(terminal, await deliveries(cluster));
}

/** Sets and removes secrets in one transaction, and waits for the running machines. */
export async function changeSecrets(
  terminal: Terminal,
  cluster: Cluster,
  changes: SecretChanges,
  force: boolean,
): Promise<void> {
  refuseWitness(cluster);
  const names = [...changes.keys()];
  names.forEach(checkName);
  let warnings: string[] = [];
  let kept: string[] = [];
  await updateSecrets(cluster, async (secrets, snapshot) => {
    const unknown = names.find(
      (name) => (changes.get(name) ?? secretValue(secrets, name)) === null,
    );
    if (unknown !== undefined)
      throw new Error(`there is no secret ${unknown}; see tenurectl secret list`);
    const guarded = await guardBackups(cluster, snapshot, { secrets, changes, force });
    warnings = guarded.warnings;
    const now = clock.wall().getTime();
    const changed = withChanges(secrets, guarded.changes, now);
    checkSize(changed);
    const former = formerValues(secrets, guarded.changes);
    const next = withChanges(changed, former, now);
    if (!fits(next) && !force)
      throw new Error(
        'the secrets have no room to keep the former value; nothing was changed. Remove another secret, or add --force to give that value up',
      );
    kept = fits(next) ? [...former.keys()] : [];
    return fits(next) ? next : changed;
  });
  const removes = [...changes.values()].includes(null);
  terminal.say(`${removes ? 'Removed' : 'Stored'} ${names.join(', ')}.`);
  for (const name of kept)
    terminal.say(
      `The former value is now the secret ${name}. To delete it, run: ${sudo(`tenurectl secret remove ${name}`)}`,
    );
  for (const warning of warnings) terminal.warn(`Warning: ${warning}.`);
  const found = await pollUntil(
    clock,
    { everyMs: POLL_MS, limitMs: DELIVERY_MS },
    () => deliveries(cluster),
    (all) => all.every(({ state }) => state !== 'behind'),
  );
  reportDelivery(terminal, found);
  if (found.some(({ state }) => state === 'behind'))
    throw new Error('the change is stored, but has not reached every running machine');
  if (!removes && names.some((name) => name.startsWith(NOTIFY_PREFIX)))
    terminal.say(`Send a test message with: ${sudo('tenurectl notify test')}`);
}

interface Request {
  readonly secrets: Secrets;
  readonly changes: SecretChanges;
  readonly force: boolean;
}

async function guardBackups(
  { machine: { layout } }: Cluster,
  { view }: Snapshot,
  { secrets, changes, force }: Request,
): Promise<{ changes: SecretChanges; warnings: string[] }> {
  const { config: local } = loadConfig(layout.tenure, {});
  const dynamic = view.config.kind === 'valid' ? view.config.values : await cachedDynamic(local);
  const config = withClusterBackup(local, dynamic);
  const all = new Map(changes);
  const warnings = overriddenSecrets(config, layout, changes).map(
    (name) => `tenure.backup names another file for ${name}, which takes precedence`,
  );
  for (const name of replacedPassphrases(config, secrets, changes)) {
    if (!force)
      throw new Error(
        `backups that are encrypted with ${name} cannot be read with another passphrase; nothing was changed. Add --force to go on and keep the present one under another name, then set a new tenure.backup.stanza`,
      );
    const kept = `former-${name.slice(0, 30)}-${clock.wall().toISOString().replace(/\D/g, '')}`;
    all.set(kept, secretValue(secrets, name));
    warnings.push(`earlier backups need the former passphrase, which is now the secret ${kept}`);
  }
  const former = [...changes.keys()].find((name) => FORMER_PASSPHRASE.test(name));
  if (former !== undefined && !force)
    throw new Error(`${former} is the passphrase of earlier backups; add --force to give them up`);
  for (const one of repositoriesOf(config)) {
    const problem = await problemAfter(one, layout, changes);
    // A repository that is unusable already may need several changes.
    if (problem !== null && !force && (await repositoryProblem(clock, one)) === null)
      throw new Error(
        `backups and WAL archiving would fail: ${problem}. Nothing was changed; add --force to go on`,
      );
    if (problem !== null) warnings.push(`backups and WAL archiving fail: ${problem}`);
  }
  return { changes: all, warnings };
}

interface Delivery {
  readonly name: string;
  readonly state: 'current' | 'behind' | 'down';
  readonly text: string;
}

async function deliveries(cluster: Cluster): Promise<Delivery[]> {
  const snapshot = await cluster.read();
  const wanted = versionOf((await openSecrets(cluster.machine.layout, snapshot)).secrets);
  const databases = snapshot.registry.machines.filter(({ witness }) => !witness);
  const asked = databases.map(async ({ name, address }) => ({
    name,
    ...deliveryOf(await askStatus(cluster.machine, address), wanted),
  }));
  return await Promise.all(asked);
}

/** A machine is up to date when it has the files and its daemon reads them. */
export function deliveryOf(
  status: Known<Pick<Status, 'secrets' | 'daemonSecrets' | 'problems'>>,
  wanted: string,
): Omit<Delivery, 'name'> {
  if (!status.known || status.value.daemonSecrets === undefined)
    return { state: 'down', text: 'does not answer, and catches up when it returns' };
  const { secrets, daemonSecrets, problems } = status.value;
  if (secrets !== wanted)
    return { state: 'behind', text: ['is not up to date', ...problems].join('; ') };
  return BY_DAEMON[daemonSecrets];
}

const BY_DAEMON = {
  read: { state: 'current', text: '' },
  stopped: { state: 'down', text: 'has the files, but its daemon is not running' },
  pending: {
    state: 'behind',
    text: "has the files, but its daemon has not loaded tenure.secrets_dir; see the daemon's log",
  },
} as const;

function reportDelivery(terminal: Terminal, found: readonly Delivery[]): void {
  const current = found.flatMap(({ name, state }) => (state === 'current' ? [name] : []));
  if (current.length > 0) terminal.say(`Up to date: ${current.sort().join(', ')}.`);
  for (const { name, state, text } of found)
    if (state !== 'current') terminal.say(`${name} ${text}.`);
}
