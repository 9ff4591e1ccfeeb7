/** Keeps the files with a machine's keys and passwords closed to other users. */

import { chmod, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import { clock } from '../../base/clock.ts';
import { entriesOf } from '../../base/files.ts';
import { isReadableByAll } from '../../base/users/exposure.ts';
import type { ExposedSecret } from '../../protocol/files.ts';
import type { Layout } from '../layout.ts';
import { readMachine } from '../settings.ts';
import { clusterClock } from './cluster-clock.ts';

/** A corrected mode does not undo the exposure, so the operator is told for this long. */
const REPORTED_MS = 86_400_000;

/** Apart from the entries of `secrets` and `nextTls`. */
export function secretFiles(layout: Layout): string[] {
  const { caKey, key, serverCert, passwords, tenure, machine, pgbouncerUsers } = layout;
  return [caKey, key, serverCert, passwords, tenure, machine, pgbouncerUsers, layout.secretsRecord];
}

export class SecretModes {
  readonly #layout: Layout;
  readonly #log: (line: string) => void;
  readonly #closed = new Map<string, { readonly at: number; readonly closedAt: string }>();
  #open: string[] = [];

  constructor(layout: Layout, log: (line: string) => void) {
    this.#layout = layout;
    this.#log = log;
  }

  get exposed(): ExposedSecret[] {
    for (const [path, { at }] of this.#closed)
      if (clock.now() - at > REPORTED_MS) this.#closed.delete(path);
    const closed = [...this.#closed].filter(([path]) => !this.#open.includes(path));
    return [
      ...this.#open.map((path) => ({ path })),
      ...closed.map(([path, { closedAt }]) => ({ path, closedAt })),
    ];
  }

  /** Corrects the modes of the files that this user owns. */
  async correct(): Promise<void> {
    const { secrets, nextTls } = this.#layout;
    const paths = secretFiles(this.#layout);
    for (const folder of [secrets, nextTls]) {
      const names = await entriesOf(folder).catch(() => []);
      paths.push(
        ...names.filter((name) => !name.endsWith('.crt')).map((name) => join(folder, name)),
      );
    }
    const open: string[] = [];
    for (const path of paths) if (!(await this.#close(path))) open.push(path);
    this.#open = open;
  }

  /** @returns false if every user can still read the file */
  async #close(path: string): Promise<boolean> {
    const found = await stat(path).catch(() => null);
    if (!found?.isFile()) return true;
    // An operator may have opened a file to a group on purpose, but PostgreSQL refuses that for its key.
    const refused = path === this.#layout.serverCert ? 0o077 : 0o007;
    if ((found.mode & refused) === 0 && (found.mode & 0o400) !== 0) return true;
    const wasExposed = await isReadableByAll(path);
    if (!(await succeeds(chmod(path, 0o600)))) return !wasExposed;
    this.#log(`changed the mode of ${path} from ${(found.mode & 0o777).toString(8)} to 600`);
    if (wasExposed && (await this.#holdsSecret(path)))
      this.#closed.set(path, { at: clock.now(), closedAt: clusterClock.wall().toISOString() });
    return true;
  }

  /** machine.yml has a secret only with the password of an external etcd. */
  async #holdsSecret(path: string): Promise<boolean> {
    if (path !== this.#layout.machine) return true;
    return (await readMachine(this.#layout).catch(() => null))?.etcd3.password !== undefined;
  }
}
