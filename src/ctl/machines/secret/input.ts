/** Reads secrets from files, standard input and prompts. No message repeats what it has read. */
import { createReadStream } from 'node:fs';
import { messageOf } from '../../../base/errors.ts';
import { isRoot } from '../../../base/users/account.ts';
import { keepPipes, readable } from '../../../base/users/kept-files.ts';
import { controllerOf } from '../../../base/users/path-control.ts';
import { notifySecretFault } from '../../../config/notifications.ts';
import { FILE_OPTION, STORED_OPTION } from '../../../config/schema/backup.ts';
import { SECRET_NAME, type Secrets } from '../../../machines/secrets/secrets.ts';
import { COMPANY_SECRETS } from '../../../machines/tls/company-certificate.ts';
import { limitedText, type Terminal } from '../../../procedures/terminal.ts';
import type { SecretOptions } from '../arguments.ts';

/** Every HA cycle reads all of the cluster's keys. */
const MAX_BYTES = 64 * 1024;

export const fits = (secrets: Secrets): boolean =>
  Buffer.byteLength(JSON.stringify(secrets)) <= MAX_BYTES;

export function checkSize(secrets: Secrets): void {
  if (!fits(secrets))
    throw new Error(`the secrets together would be larger than ${MAX_BYTES / 1024} kB`);
}

export function checkName(name: string): void {
  if (!SECRET_NAME.test(name))
    throw new Error(
      "a secret's name has up to 63 lower-case letters, digits, - and _. Its value comes from the prompt, standard input or a file, never from the command line",
    );
  if (COMPANY_SECRETS.includes(name)) throw new Error(`change ${name} with tenurectl certificate`);
  if (/^repo\d*[-_]/.test(name) && !STORED_OPTION.test(name))
    throw new Error(
      `${name} is not a secret option of pgBackRest, such as repo1-s3-key, repo1-s3-key-secret or repo1-cipher-pass; other options belong in tenure.backup.options`,
    );
}

function checkedValue(name: string, text: string): string {
  const line = text.replace(/\r?\n$/, '');
  if (line.trim() === '') throw new Error(`the value of ${name} is empty`);
  if (line.includes('\0') || line.includes('\uFFFD'))
    throw new Error(`the value of ${name} is not UTF-8 text`);
  const fault = notifySecretFault(name, line);
  if (fault !== null) throw new Error(fault);
  if (!STORED_OPTION.test(name) || FILE_OPTION.test(name)) return line.includes('\n') ? text : line;
  // pgBackRest ignores the space around a value.
  if (/^\P{Cc}+$/u.test(line.trim())) return line.trim();
  throw new Error(`the value of ${name} must be one line`);
}

async function textOf(path: string): Promise<string> {
  try {
    return await limitedText(createReadStream(readable(path)), 'it');
  } catch (error) {
    throw new Error(`${path} cannot be read: ${messageOf(error)}`);
  }
}

/** Lines of NAME=VALUE, as in pgbackrest.conf. Nothing is quoted, so a value may hold any character. */
function pairsIn(text: string, source: string): [name: string, value: string][] {
  return text.split('\n').flatMap((line, index): [string, string][] => {
    if (/^\s*(#|$)/.test(line)) return [];
    const [, name = '', value = ''] = /^\s*(\S+?)\s*=(.*)$/s.exec(line) ?? [];
    if (SECRET_NAME.test(name)) return [[name, value.trim()]];
    throw new Error(`${source}, line ${index + 1}: expected NAME=VALUE, with a lower-case name`);
  });
}

const namesFile = (name: string, value: string): boolean =>
  STORED_OPTION.test(name) && FILE_OPTION.test(name) && value.startsWith('/');

/** A secrets file and the files that it names, for `keepFiles`. Root does not open what another user has named. */
export async function filesOfSecretsFile(path: string | undefined): Promise<string[]> {
  if (path === undefined || path === '-' || !isRoot()) return [];
  keepPipes([path]);
  if (controllerOf([path]) !== null) return [path];
  const pairs = pairsIn(await textOf(path), path);
  return [path, ...pairs.flatMap(([name, value]) => (namesFile(name, value) ? [value] : []))];
}

/** An option that takes a file gets that file's content, so that every machine has it. */
export async function readSecretsFile(
  terminal: Terminal,
  path: string,
): Promise<Map<string, string>> {
  const source = path === '-' ? 'standard input' : path;
  const text = path === '-' ? await terminal.input() : await textOf(path);
  const values = new Map<string, string>();
  for (const [name, value] of pairsIn(text, source)) {
    checkName(name);
    if (values.has(name)) throw new Error(`${source} has ${name} twice`);
    values.set(name, checkedValue(name, namesFile(name, value) ? await textOf(value) : value));
  }
  if (values.size === 0) throw new Error(`${source} holds no secret`);
  return values;
}

export async function readValues(
  terminal: Terminal,
  names: readonly string[],
  { file, secretsFile }: SecretOptions,
  isInteractive: boolean,
): Promise<Map<string, string>> {
  names.forEach(checkName);
  if (names.length > 0 === (secretsFile !== undefined))
    throw new Error('give either the names of the secrets or --secrets-file');
  if (secretsFile !== undefined) return await readSecretsFile(terminal, secretsFile);
  let texts: string[] = [];
  if (file === undefined && isInteractive)
    for (const name of names) texts.push(await terminal.secret(`Value of ${name}`));
  else {
    const text = (file ?? '-') === '-' ? await terminal.input() : await textOf(String(file));
    texts = names.length === 1 ? [text] : text.trimEnd().split(/\r?\n/);
  }
  if (texts.length !== names.length)
    throw new Error(
      `${names.length} secrets are named, so the input needs ${names.length} lines; a value never comes from the command line`,
    );
  return new Map(names.map((name, index) => [name, checkedValue(name, texts[index] ?? '')]));
}
