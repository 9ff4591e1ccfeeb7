/** The pgBackRest operations that a daemon performs on its own member. */
import { rm } from 'node:fs/promises';
import { backupFolder } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { glanceAtControl } from '../postgres/wal/controlfile.ts';
import { type Backup, readCatalog, requireCatalog } from './catalog.ts';
import { loginVariables, requireArchiving } from './local-server.ts';
import { type Options, PgBackRest } from './pgbackrest.ts';
import {
  type AskPrimary,
  keysFolder,
  type ServeRequest,
  servePrimary,
  withPrimaryAccess,
} from './primary-access.ts';
import type { BackupMark, BackupType, State } from './state.ts';
import type { Task } from './task.ts';
import { ensureHistory } from './timeline-history.ts';
import { removeScratch, verifyBackup } from './verify.ts';

export interface Work {
  /** Writes pgBackRest's configuration, with the current contents of the secret files. */
  configure(): Promise<unknown>;
  /** Removes what a killed daemon left behind. */
  cleanUp(): Promise<void>;
  /** On the primary. Creates the stanza if it is missing. @throws Error no backup can start */
  inspect(task: Task): Promise<Pick<State, 'newest' | 'newestFull'>>;
  /** @param askPrimary null on the primary */
  backUp(task: Task, type: BackupType, askPrimary: AskPrimary | null): Promise<BackupMark>;
  verify(task: Task, label: string | undefined): Promise<BackupMark>;
  serve(task: Task, request: ServeRequest): Promise<void>;
}

const markOf = ({ label, at }: Backup): BackupMark => ({ label, at });

export class LocalWork implements Work {
  readonly #config: () => Config;
  #writing: Promise<PgBackRest> | null = null;

  constructor(config: () => Config) {
    this.#config = config;
  }

  configure(): Promise<PgBackRest> {
    this.#writing ??= PgBackRest.open(this.#config(), backupFolder(this.#config())).finally(() => {
      this.#writing = null;
    });
    return this.#writing;
  }

  async cleanUp(): Promise<void> {
    await rm(keysFolder(this.#config()), { recursive: true, force: true });
    await removeScratch(this.#config());
  }

  async inspect(task: Task): ReturnType<Work['inspect']> {
    const { data_dir: dataDir } = this.#config().postgresql;
    const tool = await this.configure();
    const catalog = await readCatalog(task, tool);
    if (catalog === null)
      await tool.run(task, ['stanza-create', '--no-online'], { 'pg1-path': dataDir });
    else if (catalog.systemIdentifier !== Number((await glanceAtControl(dataDir)).systemIdentifier))
      throw new Error(
        `stanza ${tool.stanza} belongs to another database system; set tenure.backup.stanza to an unused name`,
      );
    await requireArchiving(task, this.#config());
    if (catalog !== null) await ensureHistory(task, tool, catalog, dataDir);
    const all = catalog?.backups ?? [];
    const last = (backups: readonly Backup[]): BackupMark | null =>
      backups.map(markOf).at(-1) ?? null;
    return {
      newest: last(all),
      newestFull: last(all.filter(({ type }) => type === 'full')),
    };
  }

  async backUp(task: Task, type: BackupType, askPrimary: AskPrimary | null): Promise<BackupMark> {
    const config = this.#config();
    const { data_dir, listen, authentication, database } = config.postgresql;
    const tool = await this.configure();
    if ((await readCatalog(task, tool)) === null)
      throw new Error(
        `this member sees no stanza ${tool.stanza}; all members must share the repository`,
      );
    const env = await loginVariables(task, config);
    const local = {
      type,
      'pg1-path': data_dir,
      'pg1-port': listen.port,
      'pg1-user': authentication.superuser.username,
      'pg1-database': database,
    };
    // As a variable, backup-standby has the same syntax in all versions of pgBackRest.
    const extras = { env: { ...env, PGBACKREST_BACKUP_STANDBY: askPrimary ? 'y' : 'n' } };
    const copy = (remote: Options): Promise<void> =>
      tool.copy(task, 'copying files', ['backup'], { ...local, ...remote }, extras);
    await (askPrimary ? withPrimaryAccess(task, config, askPrimary, copy) : copy({}));
    const catalog = await requireCatalog(task, tool);
    const backup = catalog.backups.at(-1);
    if (backup === undefined) throw new Error('the repository does not list the new backup');
    await ensureHistory(task, tool, catalog, data_dir);
    return markOf(backup);
  }

  async verify(task: Task, label: string | undefined): Promise<BackupMark> {
    return markOf(await verifyBackup(task, this.#config(), label));
  }

  async serve(task: Task, request: ServeRequest): Promise<void> {
    const config = this.#config();
    await servePrimary(
      task,
      config,
      await this.configure(),
      await loginVariables(task, config),
      request,
    );
  }
}
