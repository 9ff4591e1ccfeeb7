/** Writes pgBackRest's configuration file and runs its commands. */

import { readdir, readFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { isMissing, makePrivateFolder, writeIfChanged } from '../base/files.ts';
import { Redactor } from '../base/log/redact.ts';
import { hasBehavior } from '../base/program-versions.ts';
import { isSecretName } from '../base/secret-names.ts';
import {
  entriesInFile,
  pgbackrestFile,
  repoOf,
  repositoryPath,
  stanzaOf,
} from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import {
  type BackupSection,
  FILE_OPTION,
  KEEP_ALL,
  PASSPHRASE_OPTION,
  type Repo,
  STORED_OPTION,
} from '../config/schema/backup.ts';
import { failureOf, type RunRequest, type RunResult } from '../postgres/exec/run.ts';
import { pgbackrestPercent, pgbackrestWarning } from '../postgres/provision/methods.ts';
import { PHASE_WAITING } from './plan.ts';
import { runChild, type Task } from './task.ts';

/** Above pgBackRest's own db-timeout, which gives the better message. */
const STALL_MS = 35 * 60_000;
/** Half of the processors, because a server may be running beside the restore. */
const RESTORE_PROCESSES = Math.min(8, Math.max(2, Math.floor(availableParallelism() / 2)));

/**
 * Stores one file at once. With the operator's archive-push-queue-max, pgBackRest would look for archive_status beside
 * the file, and above that limit it would drop the file and report success.
 */
export const PUSH_NOW = ['archive-push', '--no-archive-async', '--reset-archive-push-queue-max'];

export type Options = Readonly<Record<string, string | number>>;
type Extras = Pick<
  RunRequest,
  'env' | 'onLine' | 'onOutput' | 'timeoutMs' | 'stallMs' | 'keptBytes'
>;

export function sectionOf({ tenure }: Config): BackupSection {
  if (tenure.backup === undefined)
    throw new Error(
      'the configuration has no tenure.backup section; set one with tenurectl edit-config, or restore a lost cluster with tenurectl init --restore-from',
    );
  return tenure.backup;
}

export const sectionName = (repo: Repo): string =>
  repo === 1 ? 'tenure.backup' : 'tenure.backup.second';

/** An option that the operator has set. As in pgBackRest, a variable overrides the file. */
export function optionOf(section: BackupSection, name: string): string | undefined {
  const value =
    process.env[`PGBACKREST_${name.toUpperCase().replaceAll('-', '_')}`] ?? section.options?.[name];
  return value === undefined ? undefined : valueText(value);
}

export class PgBackRest {
  readonly file: string;
  readonly stanza: string;
  readonly repo: Repo;
  readonly #redactor: Redactor;
  readonly #section: BackupSection;

  private constructor(
    file: string,
    stanza: string,
    repo: Repo,
    redactor: Redactor,
    section: BackupSection,
  ) {
    this.file = file;
    this.stanza = stanza;
    this.repo = repo;
    this.#redactor = redactor;
    this.#section = section;
  }

  /** Writes the configuration, secrets included, into a private `folder` that also gets the locks and the spool. */
  static async open(
    config: Config,
    folder: string,
    stanza: string = stanzaOf(config),
  ): Promise<PgBackRest> {
    const section = sectionOf(config);
    const repo = repoOf(config);
    const variable = Object.keys(process.env).find((name) => /^PGBACKREST_REPO\d/.test(name));
    if (repo === 2 && variable !== undefined)
      throw new Error(`${variable} would apply to both repositories; use options or option_files`);
    const secrets = await readSecrets(config);
    // Earlier releases ignored a passphrase in option_files without a cipher type, and left the repository unencrypted.
    const encrypts =
      PASSPHRASE_OPTION in secrets &&
      (repo === 2 || PASSPHRASE_OPTION in (await storedFiles(config)));
    const options = {
      'compress-type': 'zst',
      'repo1-bundle': true,
      'start-fast': true,
      'log-level-file': 'off',
      'log-timestamp': false,
      ...(encrypts && { 'repo1-cipher-type': 'aes-256-cbc' }),
      ...section.options,
      ...secrets,
      'repo1-path': repositoryPath(section),
      // The default is applied in expiry.ts, to Tenure's own backups only.
      'repo1-retention-full': section.retention ?? KEEP_ALL,
      'lock-path': join(folder, 'lock'),
      'spool-path': join(folder, 'spool'),
      'log-level-console': 'off',
      'log-level-stderr': 'warn',
    };
    const lines = Object.entries(options).map(([name, value]) => `${name}=${valueText(value)}\n`);
    const restore =
      'process-max' in options ? '' : `[global:restore]\nprocess-max=${RESTORE_PROCESSES}\n`;
    const file = pgbackrestFile(folder);
    await makePrivateFolder(folder);
    await writeIfChanged(
      file,
      `# Written by Tenure from tenure.backup.\n${restore}[global]\n${lines.join('')}`,
      0o600,
    );
    const redactor = new Redactor();
    redactor.add([...Object.values(secrets), ...secretVariables()]);
    return new PgBackRest(file, stanza, repo, redactor, section);
  }

  withStanza(stanza: string): PgBackRest {
    return new PgBackRest(this.file, stanza, this.repo, this.#redactor, this.#section);
  }

  arguments(words: readonly string[], options: Options): string[] {
    const all = {
      config: this.file,
      ...(words[0] !== 'server' && { stanza: this.stanza }),
      ...options,
    };
    return [...Object.entries(all).map(([name, value]) => `--${name}=${value}`), ...words];
  }

  /** Returns the standard output. @throws PgBackRestError */
  async run(
    task: Task,
    words: readonly string[],
    options: Options,
    extras: Extras = {},
  ): Promise<string> {
    const args = this.arguments([...words, ...(await this.#pageErrorFlags(task, words))], options);
    const onLine = (line: string): void => {
      const warning = pgbackrestWarning(line);
      if (warning !== undefined)
        (task.warn ?? task.progress)(this.mask(`pgbackrest ${words[0]}: ${warning}`));
      extras.onLine?.(line);
    };
    const result = await runChild(task, {
      file: 'pgbackrest',
      args,
      own: true,
      stallMs: STALL_MS,
      ...extras,
      onLine,
    });
    if (result.exitCode === 0) return result.stdout;
    throw new PgBackRestError(
      this.mask(`pgbackrest ${words[0]}: ${errorText(result)}`),
      result.exitCode,
    );
  }

  /** A backup with one bad page may be the only one to restore, and must not stop the expiry of WAL. */
  async #pageErrorFlags(task: Task, [command]: readonly string[]): Promise<string[]> {
    if (command !== 'restore' && command !== 'expire') return [];
    if (optionOf(this.#section, 'checksum-page-error') !== undefined) return [];
    return hasBehavior('stopsAtPageErrors', await installedVersion(task))
      ? ['--no-checksum-page-error']
      : [];
  }

  /** Runs a backup or a restore, and reports its progress as `phase`. */
  async copy(
    task: Task,
    phase: string,
    words: readonly string[],
    options: Options,
    extras: Extras = {},
  ): Promise<void> {
    task.progress(words[0] === 'backup' ? PHASE_WAITING : phase);
    const onLine = (line: string): void => {
      const percent = pgbackrestPercent(line);
      if (percent !== undefined) task.progress(phase, percent);
    };
    await this.run(
      task,
      words,
      { ...options, 'log-level-stderr': 'detail' },
      { ...extras, onLine },
    );
  }

  async hasAnnotations(task: Task): Promise<boolean> {
    return !hasBehavior('lacksAnnotations', await installedVersion(task));
  }

  /** Hides the secrets, and gives the options the names that the operator knows. */
  mask(text: string): string {
    return this.#redactor.text(text).replace(/(?<![\w/])repo1(?=[-: ])/g, `repo${this.repo}`);
  }
}

async function installedVersion(task: Task): Promise<string> {
  return (await runChild(task, { file: 'pgbackrest', args: ['version'], stallMs: STALL_MS }))
    .stdout;
}

export class PgBackRestError extends Error {
  readonly exitCode: number | null;

  constructor(message: string, exitCode: number | null) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** The error in pgBackRest's output. Its cause may be on the next line, or in a warning before it. */
export function reportedError(output: string): string | undefined {
  const [, error, next] = /ERROR: (?:\[\d+\]: )?(.*)(?:(?<=:)\n(.*))?/.exec(output) ?? [];
  if (error === undefined) return undefined;
  const text = next === undefined ? error : `${error} ${next.trim()}`;
  const cause = /WARN: (unable to check .*)/.exec(output)?.[1];
  return cause === undefined ? text : `${text} (${cause})`;
}

function errorText(result: RunResult): string {
  return (result.timedOut ? undefined : reportedError(result.stderr)) ?? failureOf(result);
}

function valueText(value: unknown): string {
  if (typeof value !== 'boolean') return String(value);
  return value ? 'y' : 'n';
}

/** By option, this repository's files in `secrets_dir`. */
async function storedFiles(config: Config): Promise<Record<string, string>> {
  const folder = config.tenure.secrets_dir;
  if (folder === undefined) return {};
  try {
    const names = (await readdir(folder)).filter((name) => STORED_OPTION.test(name)).sort();
    const files = names.map((name): [string, string] => [name, join(folder, name)]);
    return Object.fromEntries(entriesInFile(files, repoOf(config)));
  } catch (error) {
    if (isMissing(error)) return {};
    throw new Error(`tenure.secrets_dir: ${messageOf(error)}`);
  }
}

/** The file of each option that has one. What the section sets takes precedence over `secrets_dir`. */
export async function optionFiles(config: Config): Promise<Record<string, unknown>> {
  const { options = {}, option_files: named } = sectionOf(config);
  const stored = Object.entries(await storedFiles(config)).filter(
    ([name]) => options[name] === undefined,
  );
  return { ...Object.fromEntries(stored), ...named };
}

async function readSecrets(config: Config): Promise<Record<string, string>> {
  const secrets: Record<string, string> = {};
  for (const [name, path] of Object.entries(await optionFiles(config))) {
    const isNamed = sectionOf(config).option_files?.[name] !== undefined;
    const written = name.replace(/^repo1/, `repo${repoOf(config)}`);
    const key = isNamed
      ? `${sectionName(repoOf(config))}.option_files.${written}`
      : `the secret ${written}`;
    const text = await readFile(String(path), 'utf8').catch((error: unknown) => {
      throw new Error(`${key}: ${messageOf(error)}`);
    });
    const isLine = /^\P{Cc}+$/u.test(text.trim());
    // The file is the key or certificate itself, which pgBackRest wants to open.
    if (FILE_OPTION.test(name) && (!isLine || /^(\{|ssh-|ecdsa-)/.test(text.trim())))
      secrets[name] = String(path);
    else if (isLine) secrets[name] = text.trim();
    else throw new Error(`${key}: ${path} must hold one line of text`);
  }
  return secrets;
}

function secretVariables(): string[] {
  return Object.entries(process.env).flatMap(([name, value = '']) =>
    name.startsWith('PGBACKREST_') && isSecretName(name) ? [value] : [],
  );
}
