/** Keeps the files with a machine's keys and passwords closed to other users. */

import { chmod, stat } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { succeeds } from '../../base/attempt.ts';
import { entriesOf } from '../../base/files.ts';
import { readJson, writeJson } from '../../base/json-file.ts';
import { isReadableByAll } from '../../base/users/exposure.ts';
import type { ExposedSecret } from '../../protocol/files.ts';
import type { Layout } from '../layout.ts';
import { readMachine } from '../settings.ts';
import { clusterClock } from './cluster-clock.ts';

/** A corrected mode does not undo the exposure, so the operator is told for this long. */
const REPORTED_MS = 86_400_000;

/** When each file was closed, by its path. */
const recordSchema = z.record(z.string(), z.string());

/** Apart from the entries of `secrets` and `nextTls`. */
export function secretFiles(layout: Layout): string[] {
  const { caKey, key, serverCert, passwords, tenure, machine, pgbouncerUsers } = layout;
  return [caKey, key, serverCert, passwords, tenure, machine, pgbouncerUsers, layout.secretsRecord];
}

export class SecretModes {
  readonly #layout: Layout;
  readonly #log: (line: string) => void;
  #closed: z.infer<typeof recordSchema> = {};
  #isRecorded = false;
  #open: string[] = [];

  constructor(layout: Layout, log: (line: string) => void) {
    this.#layout = layout;
    this.#log = log;
  }

  get exposed(): ExposedSecret[] {
    const since = clusterClock.wall().getTime() - REPORTED_MS;
    const closed = Object.entries(this.#closed).filter(
      ([path, closedAt]) => Date.parse(closedAt) > since && !this.#open.includes(path),
    );
    return [
      ...this.#open.map((path) => ({ path })),
      ...closed.map(([path, closedAt]) => ({ path, closedAt })),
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
    if (!this.#isRecorded) await this.#record();
  }

  /** Without the record, a restart would end the finding, and send an all-clear that is not true. */
  async #record(): Promise<void> {
    const file = this.#layout.exposedSecrets;
    const isNew = Object.keys(this.#closed).length > 0;
    this.#closed = { ...(await readJson(file, recordSchema, 'ignore')), ...this.#closed };
    if (isNew) await writeJson(file, this.#closed);
    this.#isRecorded = true;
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
    if (wasExposed && (await this.#holdsSecret(path))) {
      this.#closed[path] = clusterClock.wall().toISOString();
      this.#isRecorded = false;
    }
    return true;
  }

  /** machine.yml has a secret only with the password of an external etcd. */
  async #holdsSecret(path: string): Promise<boolean> {
    if (path !== this.#layout.machine) return true;
    return (await readMachine(this.#layout).catch(() => null))?.etcd3.password !== undefined;
  }
}
