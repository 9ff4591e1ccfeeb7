/** A WAL archive in a folder, a base backup, and its restore with PostgreSQL's default recovery settings. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { binDir } from './binaries.ts';
import { guarantee, SafetyViolation } from './failures.ts';
import type { Lab } from './lab.ts';
import type { Node } from './node.ts';
import { ACCOUNTS, query } from './postgres.ts';
import { run } from './run.ts';
import { waitFor } from './wait.ts';

const DEADLINE_MS = 120_000;

export class WalArchive {
  readonly folder: string;
  /** The command refuses a name that it has, and leaves no half-written file when it is killed. */
  readonly parameters: { readonly archive_mode: string; readonly archive_command: string };
  readonly #lab: Lab;
  readonly #backup: string;

  constructor(lab: Lab) {
    const folder = lab.path('archive');
    this.folder = folder;
    this.parameters = {
      archive_mode: 'on',
      archive_command: `test ! -f ${folder}/%f && cp %p ${folder}/.$$ && mv ${folder}/.$$ ${folder}/%f`,
    };
    this.#lab = lab;
    this.#backup = join(lab.folder, 'backup');
  }

  async backUp({ address, postgresPort }: Node): Promise<void> {
    await run([
      join(binDir(), 'pg_basebackup'),
      ...[`--pgdata=${this.#backup}`, '--checkpoint=fast', '--no-sync'],
      `--dbname=host=${address} port=${postgresPort} user=${ACCOUNTS.replication.username}`,
    ]);
  }

  /** Recovers the backup to the end of the archive and returns the rows of `sql` there. Works once. */
  async restore(sql: string, restoreCommand = `cp ${this.folder}/%f %p`): Promise<unknown[]> {
    const cwd = this.#backup;
    const port = await this.#lab.port();
    const settings = [
      `port = ${port}`,
      "listen_addresses = '127.0.0.1'",
      "unix_socket_directories = ''",
      'hot_standby = off',
      'fsync = off',
      `restore_command = '${restoreCommand}'`,
    ];
    await writeFile(join(cwd, 'postgresql.conf'), settings.join('\n'));
    await writeFile(join(cwd, 'pg_hba.conf'), 'host all all 127.0.0.1/32 trust\n');
    await rm(join(cwd, 'standby.signal'), { force: true });
    await writeFile(join(cwd, 'recovery.signal'), '');
    const server = await this.#lab.spawn([join(binDir(), 'postgres'), '-D', cwd], {
      name: 'restore',
      cwd,
    });
    const ended = async (): Promise<boolean> =>
      !server.isAlive() || (await query({ port }, 'SELECT')).length > 0;
    await guarantee('bad restore', () =>
      waitFor('the end of the restore', DEADLINE_MS, ended, 200),
    );
    if (!server.isAlive())
      throw new SafetyViolation('bad restore', `PostgreSQL exited:\n${server.tail()}`);
    return await query({ port }, sql);
  }
}

/** Switches WAL and waits until PostgreSQL's archiver on this primary has nothing left to do. */
export async function flushArchiver(primary: Node): Promise<void> {
  await primary.query('SELECT pg_switch_wal()');
  await waitFor(
    `the archiver of ${primary.name}`,
    DEADLINE_MS,
    async (seen) => {
      const ready = await primary.query(
        "SELECT name FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'",
      );
      seen(JSON.stringify(ready));
      return ready.length === 0;
    },
    200,
  );
}

/** `tenure_archive_pending_files` or `tenure_archive_failed_files`; NaN where the daemon does not show it. */
export async function filesKeptAside(node: Node, which: 'pending' | 'failed'): Promise<number> {
  const { text } = await node.rest('/metrics');
  return Number(new RegExp(`^tenure_archive_${which}_files\\S* (\\d+)`, 'm').exec(text)?.[1]);
}

export async function untilNothingIsKeptAside(nodes: readonly Node[]): Promise<void> {
  for (const node of nodes) {
    const isEmpty = async (): Promise<boolean> => (await filesKeptAside(node, 'pending')) === 0;
    await waitFor(`${node.name} to archive the WAL that it kept aside`, DEADLINE_MS, isEmpty, 200);
  }
}
