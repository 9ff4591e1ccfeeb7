/** The repositories that the options of `init` name, before the machine has a configuration. */

import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { withIoTimeout } from '../../../../backup/access-check.ts';
import { type Backup, type Catalog, readCatalog } from '../../../../backup/catalog.ts';
import { newestRecord } from '../../../../backup/cluster-record.ts';
import { withMissingBackups } from '../../../../backup/missing-backups.ts';
import { PgBackRest } from '../../../../backup/pgbackrest.ts';
import type { Task } from '../../../../backup/task.ts';
import { clock } from '../../../../base/clock.ts';
import { messageOf } from '../../../../base/errors.ts';
import { temporaryFolder } from '../../../../base/files.ts';
import type { Tree } from '../../../../base/objects.ts';
import type { Config } from '../../../../config/config.ts';
import { loadTree } from '../../../../config/load.ts';
import { backupSchema, parseBucket, STANZA_NAME } from '../../../../config/schema/backup.ts';
import { secretFaults } from '../../../../config/secret-faults.ts';

/** Seconds. With pgBackRest's own limit, a wrong endpoint would be reported after minutes. */
export const IO_TIMEOUT = 10;
const UNUSED = { listen: 'unused.invalid:1' };

export const QUIET: Task = {
  clock,
  signal: new AbortController().signal,
  progress: () => undefined,
};

export interface Repository {
  /** `tenure.backup`, as it would be written. */
  readonly section: Tree;
  readonly secrets: ReadonlyMap<string, string>;
}

/** Call it before the process changes its user, and with that its working directory. */
export function placeFrom(option: string, text: string): string {
  const place = /^\w+:\//.test(text) ? text : resolve(text);
  if (text !== '' && backupSchema.safeParse({ repository: place }).success) return place;
  // The value is not quoted, because it may hold a key.
  throw new Error(
    `${option}: expected a directory, or a URL such as s3://bucket/path; keys go into --secrets-file`,
  );
}

export function repositoryFrom(
  repository: string,
  pairs: readonly string[],
  secrets: Repository['secrets'],
): Repository {
  const options: Record<string, string> = {};
  for (const pair of pairs) {
    const [, name, value = ''] = /^([a-z][a-z\d-]*)=(.*)$/s.exec(pair) ?? [];
    if (name === undefined)
      throw new Error('--backup-option: expected NAME=VALUE, such as repo1-s3-region=eu-west-1');
    if (secretFaults({}, { backup: { [name]: value } }).length > 0)
      throw new Error(`--backup-option: ${name} is a secret, and belongs in --secrets-file`);
    options[name] = value;
  }
  const section = { repository, ...(pairs.length > 0 && { options }) };
  const fault = backupSchema.safeParse(section).error?.issues[0]?.message;
  if (fault !== undefined)
    throw new Error(`--backup-option: ${/\((.*)\)$/.exec(fault)?.[1] ?? fault}`);
  const missing = missingForS3(options, secrets);
  if (parseBucket(repository)?.options['repo1-type'] === 's3' && missing.length > 0)
    throw new Error(`${repository} also needs ${missing.join(', ')}`);
  return { section, secrets };
}

/** pgBackRest would name them one at a time. */
function missingForS3(options: Tree, secrets: Repository['secrets']): string[] {
  const hasKeys = (options['repo1-s3-key-type'] ?? 'shared') === 'shared';
  return [
    ...['repo1-s3-endpoint', 'repo1-s3-region'].flatMap((name) =>
      name in options ? [] : `--backup-option ${name}=VALUE`,
    ),
    ...(hasKeys ? ['repo1-s3-key', 'repo1-s3-key-secret'] : []).flatMap((name) =>
      secrets.has(name) ? [] : `${name} in --secrets-file`,
    ),
  ];
}

/** Of a member that has nothing but this repository. */
export function repositoryConfig(section: Tree, secretsDir?: string): Config {
  const authentication = { replication: { username: 'unused' } };
  const tree = {
    scope: 'unused',
    name: 'unused',
    restapi: UNUSED,
    etcd3: { hosts: UNUSED.listen },
    postgresql: { ...UNUSED, data_dir: '/nonexistent', authentication },
    tenure: { backup: section, ...(secretsDir && { secrets_dir: secretsDir }) },
  };
  return loadTree({ name: 'the options', tree, layers: [], warnings: [] }, {}).config;
}

/** Keeps the secrets in a temporary folder while `work` runs. */
export async function withSecrets<T>(
  { section, secrets }: Repository,
  work: (config: Config, folder: string) => Promise<T>,
  parent: string = tmpdir(),
): Promise<T> {
  await using folder = await temporaryFolder('tenure-', parent);
  for (const [name, value] of secrets)
    await writeFile(join(folder.path, name), value, { mode: 0o600 });
  return await work(repositoryConfig(section, folder.path), folder.path);
}

/** @param workDir for a long copy: holds the temporary files, so that the next run removes those of a killed one */
export function withRepository<T>(
  repository: Repository,
  work: (tool: PgBackRest, config: Config) => Promise<T>,
  workDir?: string,
): Promise<T> {
  const open = async (config: Config, folder: string): Promise<T> => {
    const limited = workDir === undefined ? withIoTimeout(config, IO_TIMEOUT) : config;
    return await work(await PgBackRest.open(limited, join(folder, '.pgbackrest')), config);
  };
  return withSecrets(repository, open, workDir);
}

export interface Stanza {
  readonly name: string;
  /** The cluster that wrote it. Without a record, the stanza's name stands in. */
  readonly scope: string;
  /** Of all PostgreSQL versions, oldest first. */
  readonly backups: readonly Backup[];
  readonly catalog: Catalog | null;
  /** Why it cannot be read. Each stanza may have its own passphrase. */
  readonly error?: string;
}

/** @param known a name to try if the bucket's policy forbids a listing */
export async function readStanzas(tool: PgBackRest, known: string | undefined): Promise<Stanza[]> {
  const listing = await tool.run(QUIET, ['repo-ls', 'backup'], {}).catch(async (error: unknown) => {
    if (known === undefined)
      throw new Error(`cannot read the backup repository: ${messageOf(error)}`);
    return (await readCatalog(QUIET, tool.withStanza(known))) === null ? '' : known;
  });
  const stanzas: Stanza[] = [];
  for (const name of listing.split('\n').filter((one) => STANZA_NAME.test(one)))
    try {
      const own = tool.withStanza(name);
      const listed = await readCatalog(QUIET, own);
      const catalog = listed && (await withMissingBackups(QUIET, own, listed));
      const backups = (catalog ? [...catalog.earlier, catalog] : []).flatMap((one) => one.backups);
      stanzas.push({ name, catalog, backups, scope: newestRecord(backups)?.scope ?? name });
    } catch (error) {
      stanzas.push({ name, catalog: null, backups: [], scope: name, error: messageOf(error) });
    }
  return stanzas;
}

/** 1 for `shop`, 2 for `shop-2`, and 0 for any other name. */
function numberOf(scope: string, name: string): number {
  return name === scope ? 1 : Number(new RegExp(`^${scope}-(\\d{1,9})$`).exec(name)?.[1] ?? 0);
}

export const lastBackupAt = ({ backups }: Stanza): number => backups.at(-1)?.at ?? 0;

/** The stanzas in which the cluster may have gone on, as after a restore or a new passphrase. `has` completes "stanza NAME …". */
export function laterStanzas(
  own: Stanza,
  stanzas: readonly Stanza[],
): { readonly name: string; readonly has: string }[] {
  const { scope } = own;
  return stanzas.flatMap((one) => {
    const { name, backups, catalog, error } = one;
    if (name === own.name) return [];
    if (backups.length > 0)
      return one.scope === scope && lastBackupAt(one) > lastBackupAt(own)
        ? { name, has: `has later backups of cluster ${scope}` }
        : [];
    if (numberOf(scope, name) <= numberOf(scope, own.name)) return [];
    if (error !== undefined)
      return {
        name,
        has: `may have later data of cluster ${scope}, but cannot be read with these secrets`,
      };
    return catalog?.archive && catalog.systemIdentifier === own.catalog?.systemIdentifier
      ? { name, has: `has later WAL of cluster ${scope}, but no backup` }
      : [];
  });
}

/** The scope, or else the scope with a number above all that are in use. */
export function unusedStanza(scope: string, stanzas: readonly Pick<Stanza, 'name'>[]): string {
  const highest = Math.max(0, ...stanzas.map(({ name }) => numberOf(scope, name)));
  return highest === 0 ? scope : `${scope}-${highest + 1}`;
}
