/** What each release stored. README.md describes the folders. */
import { randomInt } from 'node:crypto';
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import type { Layout } from '../../src/machines/layout.ts';
import { dueRules } from '../../src/machines/migrations/haproxy-rules.ts';
import { run } from '../support/lab/run.ts';

export const SCOPE = 'test-only';
export const ADDRESS = '127.8.0.1';
export const KEYS_FILE = 'etcd-keys.json';
export const DATA_DIR = `var/lib/postgresql/${SCOPE}`;
export const STATE_DIR = `${DATA_DIR}.tenure`;

export interface StoredKey {
  readonly key: string;
  readonly revision: number;
  readonly leased: boolean;
  readonly value: string;
}

const FOLDER = join(import.meta.dirname, 'stored');
const PATHS = /\/(etc\/tenure|var\/lib\/(tenure|postgresql)|var\/run\/postgresql|mnt\/backups)/g;

/** The oldest comes first. */
export const RELEASES: readonly string[] = readdirSync(FOLDER).sort((a, b) =>
  a.localeCompare(b, 'en', { numeric: true }),
);

/** The paths of a fixture's files, without the one for etcd's keys. */
export const filesOf = (release: string): string[] =>
  globSync('*/**', { cwd: join(FOLDER, release) })
    .filter((path) => statSync(join(FOLDER, release, path)).isFile())
    .sort();

/** The releases that have `init`. */
export const WITH_MACHINES = RELEASES.filter((one) =>
  filesOf(one).includes('etc/tenure/machine.yml'),
);

/** A file as it would be on a machine whose files lie below `root`, and whose services run as the present user. */
export function storedText(release: string, path: string, root = '/'): string {
  return readFileSync(join(FOLDER, release, path), 'utf8')
    .replace(PATHS, (found) => join(root, found))
    .replace(/(?<=(username|superuser): )postgres$/gm, userInfo().username);
}

/** The releases whose `haproxy.cfg` needs a migration. */
export const OUTDATED = WITH_MACHINES.filter(
  (one) => dueRules(storedText(one, 'etc/tenure/haproxy.cfg')).length > 0,
);

export const keysIn = (release: string, root = '/'): StoredKey[] =>
  JSON.parse(storedText(release, KEYS_FILE, root));

export function storedValue(release: string, name: string): string {
  return keysIn(release).find(({ key }) => key === `/service/${SCOPE}/${name}`)?.value ?? '';
}

/** Writes a fixture's files below the layout's root. Its certificates get new dates, so that no test depends on theirs. */
export async function install(release: string, layout: Layout): Promise<void> {
  for (const folder of [layout.lib, layout.sockets]) mkdirSync(folder, { recursive: true });
  for (const path of filesOf(release)) {
    const file = join(layout.root, path);
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    writeFileSync(file, storedText(release, path, layout.root), { mode: 0o600 });
  }
  if (!WITH_MACHINES.includes(release)) return;
  await signAgain(layout, layout.caCert, layout.caKey);
  await signAgain(layout, layout.cert, layout.key);
  if (existsSync(layout.serverCert)) await signAgain(layout, layout.serverCert, layout.serverCert);
}

/** Keeps the subject, the key and the extensions. */
async function signAgain({ caCert, caKey }: Layout, file: string, key: string): Promise<void> {
  const x509 = ['openssl', 'x509', '-copy_extensions', 'copy'];
  const input = await run([...x509, '-x509toreq', '-in', file, '-key', key]);
  const issuer =
    file === caCert
      ? ['-key', key, '-days', '3650']
      : ['-CA', caCert, '-CAkey', caKey, '-days', '90'];
  const serial = ['-set_serial', String(randomInt(2 ** 32))];
  const certificate = await run([...x509, '-req', ...issuer, ...serial], { input });
  edit(file, /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n/, certificate);
}

/** @throws Error the file lacks `found` */
export function edit(file: string, found: string | RegExp, replacement: string): void {
  const before = readFileSync(file, 'utf8');
  if (before.replace(found, '\0') === before) throw new Error(`${file} lacks ${found}`);
  writeFileSync(file, before.replace(found, replacement));
}

/** Makes an operator's edit in each configuration file. @returns the lines that must survive, by file */
export function editAsOperator(release: string, layout: Layout): Map<string, string> {
  const edits: [file: string, after: RegExp, lines: string][] = [
    [
      layout.tenure,
      /^ {2}parameters:\n/m,
      '    # Our disks are fast.\n    random_page_cost: 1.1\n',
    ],
    [layout.etcd, /^name: .*\n/m, '# Ticket 7\nmax-wals: 7\n'],
    [layout.pgbouncer, /^\[pgbouncer\]\n/m, '; Ticket 8\nserver_lifetime = 700\n'],
    [layout.haproxy, /^listen replicas\n/m, '    # Ticket 9\n    timeout queue 7s\n'],
  ];
  const made = WITH_MACHINES.includes(release) ? edits : edits.slice(0, 1);
  for (const [file, after, lines] of made) edit(file, after, `$&${lines}`);
  return new Map(made.map(([file, , lines]) => [file, lines]));
}
