/** Keeps a change of the secrets from cutting the cluster off from its backups. */

import { cp, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { repositoryProblem } from '../../../backup/access-check.ts';
import { sectionOf } from '../../../backup/pgbackrest.ts';
import { clock } from '../../../base/clock.ts';
import { exists, temporaryFolder } from '../../../base/files.ts';
import { nameInFile, repoOf, repositoriesOf } from '../../../config/backup.ts';
import type { Config } from '../../../config/config.ts';
import { PASSPHRASE_OPTION, STORED_OPTION } from '../../../config/schema/backup.ts';
import type { Layout } from '../../../machines/layout.ts';
import {
  type SecretChanges,
  type Secrets,
  secretValue,
} from '../../../machines/secrets/secrets.ts';

/** The passphrases that the changes would replace or remove. Older backups need them even while backups are off. */
export function replacedPassphrases(
  config: Config,
  secrets: Secrets,
  changes: SecretChanges,
): string[] {
  const files = repositoriesOf(config).map((one) =>
    basename(String(sectionOf(one).option_files?.[PASSPHRASE_OPTION] ?? '')),
  );
  return [...changes].flatMap(([name, value]) => {
    const before = secretValue(secrets, name);
    return [PASSPHRASE_OPTION, 'repo2-cipher-pass', ...files].includes(name) &&
      before !== null &&
      before !== value
      ? [name]
      : [];
  });
}

/** The changed secrets for which `tenure.backup` names another value. */
export function overriddenSecrets(
  { tenure: { backup } }: Config,
  layout: Layout,
  changes: SecretChanges,
): string[] {
  return [...changes.keys()].filter((name) => {
    const section = name.startsWith('repo2-') ? backup?.second : backup;
    const own = section?.option_files?.[name] ?? section?.options?.[name];
    return STORED_OPTION.test(name) && own !== undefined && own !== join(layout.secrets, name);
  });
}

/** Reads a repository with the changed secrets. Null: that works, or it uses none of them. @param config one of `repositoriesOf` */
export async function problemAfter(
  config: Config,
  layout: Layout,
  changes: SecretChanges,
): Promise<string | null> {
  const section = sectionOf(config);
  const named = Object.entries(section.option_files ?? {}).map(
    ([option, path]) => [option, String(path)] as const,
  );
  const isUsed = (name: string): boolean =>
    (STORED_OPTION.test(name) && nameInFile(name, repoOf(config)) !== null) ||
    named.some(([, path]) => path === join(layout.secrets, name));
  if (![...changes.keys()].some(isUsed)) return null;
  await using folder = await temporaryFolder('secrets-', layout.lib);
  if (await exists(layout.secrets))
    await cp(layout.secrets, folder.path, { recursive: true, dereference: true });
  for (const [name, value] of changes) {
    await rm(join(folder.path, name), { force: true });
    if (value !== null) await writeFile(join(folder.path, name), value, { mode: 0o600 });
  }
  const moved = named.map(([option, path]) => [
    option,
    dirname(path) === layout.secrets ? join(folder.path, basename(path)) : path,
  ]);
  const backup = { ...section, option_files: Object.fromEntries(moved) };
  return await repositoryProblem(clock, {
    ...config,
    tenure: { ...config.tenure, backup, secrets_dir: folder.path },
  });
}
