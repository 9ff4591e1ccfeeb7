/** Writes pgBackRest's configuration file and runs its commands. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { makePrivateFolder, writeIfChanged } from '../base/files.ts';
import { Redactor } from '../base/log/redact.ts';
import { pgbackrestFile, stanzaOf } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { type BackupSection, SECRET_OPTION } from '../config/schema/backup.ts';
import { failureOf, type RunRequest, type RunResult } from '../postgres/exec/run.ts';
import { pgbackrestPercent } from '../postgres/provision/methods.ts';
import { runChild, type Task } from './task.ts';

/** Above pgBackRest's own db-timeout, which gives the better message. */
const STALL_MS = 35 * 60_000;

export type Options = Readonly<Record<string, string | number>>;
type Extras = Pick<RunRequest, 'env' | 'onLine' | 'timeoutMs' | 'stallMs' | 'keptBytes'>;

export function sectionOf({ tenure }: Config): BackupSection {
  if (tenure.backup === undefined)
    throw new Error('the configuration has no tenure.backup section');
  return tenure.backup;
}

export class PgBackRest {
  readonly file: string;
  readonly stanza: string;
  readonly #redactor: Redactor;

  private constructor(file: string, stanza: string, redactor: Redactor) {
    this.file = file;
    this.stanza = stanza;
    this.#redactor = redactor;
  }

  /** Writes the configuration, secrets included, into a private `folder` that also gets the locks and the spool. */
  static async open(
    config: Config,
    folder: string,
    stanza: string = stanzaOf(config),
  ): Promise<PgBackRest> {
    const section = sectionOf(config);
    const secrets = await readSecrets(section);
    const options = {
      'compress-type': 'zst',
      'repo1-bundle': true,
      'start-fast': true,
      'log-level-file': 'off',
      'log-timestamp': false,
      ...section.options,
      ...secrets,
      'repo1-path': section.repository.replace(/(?<=.)\/+$/, ''),
      'repo1-retention-full': section.retention,
      'lock-path': join(folder, 'lock'),
      'spool-path': join(folder, 'spool'),
      'log-level-console': 'off',
      'log-level-stderr': 'warn',
    };
    const lines = Object.entries(options).map(([name, value]) => `${name}=${valueText(value)}\n`);
    const file = pgbackrestFile(folder);
    await makePrivateFolder(folder);
    await writeIfChanged(
      file,
      `# Written by Tenure from tenure.backup.\n[global]\n${lines.join('')}`,
      0o600,
    );
    const redactor = new Redactor();
    redactor.add([...Object.values(secrets), ...secretVariables()]);
    return new PgBackRest(file, stanza, redactor);
  }

  withStanza(stanza: string): PgBackRest {
    return new PgBackRest(this.file, stanza, this.#redactor);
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
    const args = this.arguments(words, options);
    const result = await runChild(task, {
      file: 'pgbackrest',
      args,
      own: true,
      stallMs: STALL_MS,
      ...extras,
    });
    if (result.exitCode === 0) return result.stdout;
    throw new PgBackRestError(
      this.mask(`pgbackrest ${words[0]}: ${errorText(result)}`),
      result.exitCode,
    );
  }

  /** Runs a backup or a restore, and reports its progress as `phase`. */
  async copy(
    task: Task,
    phase: string,
    words: readonly string[],
    options: Options,
    extras: Extras = {},
  ): Promise<void> {
    task.progress(phase);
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

  mask(text: string): string {
    return this.#redactor.text(text);
  }
}

export class PgBackRestError extends Error {
  readonly exitCode: number | null;

  constructor(message: string, exitCode: number | null) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** If a server cannot be reached, the cause is in a warning before the error. */
function errorText(result: RunResult): string {
  const error = /ERROR: (?:\[\d+\]: )?(.*)/.exec(result.stderr)?.[1];
  if (error === undefined || result.timedOut) return failureOf(result);
  const cause = /WARN: (unable to check .*)/.exec(result.stderr)?.[1];
  return cause === undefined ? error : `${error} (${cause})`;
}

function valueText(value: unknown): string {
  if (typeof value !== 'boolean') return String(value);
  return value ? 'y' : 'n';
}

async function readSecrets(section: BackupSection): Promise<Record<string, string>> {
  const secrets: Record<string, string> = {};
  for (const [name, path] of Object.entries(section.option_files ?? {})) {
    const key = `tenure.backup.option_files.${name}`;
    const text = await readFile(String(path), 'utf8').catch((error: unknown) => {
      throw new Error(`${key}: ${messageOf(error)}`);
    });
    if (!/^\P{Cc}+$/u.test(text.trim()))
      throw new Error(`${key}: ${path} must hold one line of text`);
    secrets[name] = text.trim();
  }
  return secrets;
}

function secretVariables(): string[] {
  return Object.entries(process.env).flatMap(([name, value = '']) =>
    name.startsWith('PGBACKREST_') && SECRET_OPTION.test(name.toLowerCase().replaceAll('_', '-'))
      ? [value]
      : [],
  );
}
