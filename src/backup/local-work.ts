/** The pgBackRest operations that a daemon performs on its own member. */

import { rm } from 'node:fs/promises';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import type { Tree } from '../base/objects.ts';
import { backupFolder } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import type { ClusterView } from '../core/model/cluster.ts';
import type { MemberApi } from '../peers/member-api.ts';
import { PeerCopy } from '../scan/peer-copy.ts';
import { despiteBacklog } from './archive-backlog.ts';
import { archiveOutputAt, archiverProblem } from './archiver.ts';
import {
  ANNOTATIONS,
  type Backup,
  describeDamage,
  readCatalog,
  requireCatalog,
} from './catalog.ts';
import { recordCluster } from './cluster-record.ts';
import { expire, retentionWarning } from './expiry.ts';
import { withLaterLabel } from './labels.ts';
import { loginVariables } from './local-server.ts';
import { type Options, optionOf, PgBackRest, sectionOf } from './pgbackrest.ts';
import {
  type AskPrimary,
  keysFolder,
  type ServeRequest,
  servePrimary,
  withPrimaryAccess,
} from './primary-access.ts';
import { requireWalInRepository } from './primary-archiver.ts';
import { suspendedUntil } from './retention.ts';
import { openStanza, rememberStanza } from './stanza.ts';
import type { BackupMark, BackupType, StanzaRecord, State } from './state.ts';
import type { Task } from './task.ts';
import { ensureHistory } from './timeline-history.ts';
import { removeScratch, verifyBackup } from './verify.ts';

export type Inspection = Partial<
  Pick<State, 'newest' | 'newestFull' | 'verified' | 'stanzas' | 'retentionWarning' | 'problem'>
> & {
  /** Changes with each major upgrade, restore in place or rollback. */
  readonly upgradeId?: string | undefined;
};

export interface Work {
  /** Writes pgBackRest's configuration, with the current contents of the secret files. */
  configure(): Promise<unknown>;
  /** Removes what a killed daemon left behind. */
  cleanUp(): Promise<void>;
  /** On the primary. Creates the first stanza, or upgrades it. @throws Error no backup can start */
  inspect(task: Task, state: State | null): Promise<Inspection>;
  /** Changes when archive_command prints anything, which is a reason to inspect. */
  archiveOutputAt?(): Promise<number>;
  /** Also applies retention. @param askPrimary null on the primary @throws Error also for a backup with page errors */
  backUp(
    task: Task,
    type: BackupType,
    askPrimary: AskPrimary | null,
    stanza?: StanzaRecord,
  ): Promise<BackupMark>;
  verify(task: Task, label: string | undefined): Promise<BackupMark>;
  serve(task: Task, request: ServeRequest): Promise<void>;
}

const markOf = ({ label, at }: Backup): BackupMark => ({ label, at });

export class LocalWork implements Work {
  readonly #config: () => Config;
  readonly #log: Log;
  readonly #dynamic: () => Tree | null;
  readonly #cluster: () => ClusterView | null;
  readonly #api: () => MemberApi;
  #writing: Promise<PgBackRest> | null = null;

  constructor(
    config: () => Config,
    log: Log,
    cluster: () => ClusterView | null,
    dynamic: () => Tree | null,
    api: () => MemberApi,
  ) {
    this.#api = api;
    this.#dynamic = dynamic;
    this.#cluster = cluster;
    this.#config = config;
    this.#log = log;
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

  async inspect(task: Task, state: State | null): Promise<Inspection> {
    const config = this.#config();
    const tool = await this.configure();
    const { catalog, stanzas, problem, upgradeId } = await openStanza(task, config, tool, state);
    if (problem !== null) return { stanzas, problem };
    const all = catalog?.backups ?? [];
    // The leader assigns no job during an inspection.
    if (state !== null && !state.job?.attempt) await this.#record(task, tool, all);
    const last = (backups: readonly Backup[]): BackupMark | null =>
      backups.map(markOf).at(-1) ?? null;
    const findProblem = async (): Promise<string | null> => {
      const found = await archiverProblem(task, config, tool);
      if (found !== null) return found;
      if (catalog !== null) await ensureHistory(task, tool, catalog, config.postgresql.data_dir);
      await requireWalInRepository(
        task,
        config,
        tool,
        state?.job?.attempt ? undefined : state?.job?.kind,
      );
      return null;
    };
    const restored = this.#cluster()?.restore?.last?.id;
    return {
      stanzas,
      newest: last(all),
      newestFull: last(all.filter(({ type }) => type === 'full')),
      ...(all.length === 0 && { verified: null }),
      upgradeId: restored === undefined ? upgradeId : `${upgradeId ?? ''} ${restored}`,
      retentionWarning: await retentionWarning(task, tool, sectionOf(config), stanzas.at(-1)),
      problem: await findProblem().catch(messageOf),
    };
  }

  archiveOutputAt(): Promise<number> {
    return archiveOutputAt(this.#config());
  }

  async backUp(
    task: Task,
    type: BackupType,
    askPrimary: AskPrimary | null,
    stanza?: StanzaRecord,
  ): Promise<BackupMark> {
    const config = this.#config();
    const { data_dir, listen, authentication, database } = config.postgresql;
    const tool = await this.configure();
    const before = await readCatalog(task, tool);
    if (before === null)
      throw new Error(
        `this member sees no stanza ${tool.stanza}; mount the repository, which all members must share`,
      );
    await rememberStanza(config, stanza);
    const env = await loginVariables(task, config);
    const set = before.backups.slice(before.backups.findLastIndex((one) => one.type === 'full'));
    const local = {
      // Any other type would refer to the damaged files.
      type: set.some(({ damage }) => damage !== null) ? 'full' : type,
      ...((await tool.hasAnnotations(task)) && {
        annotation: `${ANNOTATIONS.member}=${config.name}`,
      }),
      'pg1-path': data_dir,
      'pg1-port': listen.port,
      'pg1-user': authentication.superuser.username,
      'pg1-database': database,
    };
    // As a variable, backup-standby has the same syntax in all versions of pgBackRest.
    const variables = { ...env, PGBACKREST_BACKUP_STANDBY: askPrimary ? 'y' : 'n' };
    // Files are compared by checksum, so that a sound copy replaces one with page errors.
    const delta = set.some(({ hasPageErrors }) => hasPageErrors) ? ['--delta'] : [];
    const copyOnce = (more: Options): Promise<void> =>
      withLaterLabel(backupFolder(config), (zone) =>
        tool.copy(
          task,
          'copying files',
          ['backup', '--no-expire-auto', ...delta],
          { ...local, ...more },
          { env: { ...variables, ...zone } },
        ),
      );
    const archiveEnd = async (): Promise<string | undefined> =>
      (await requireCatalog(task, tool)).archive?.lastSegment;
    const copy = (remote: Options): Promise<void> =>
      optionOf(sectionOf(config), 'archive-timeout') === undefined
        ? despiteBacklog((wait) => copyOnce({ ...remote, ...wait }), archiveEnd)
        : copyOnce(remote);
    await (askPrimary ? withPrimaryAccess(task, config, askPrimary, copy) : copy({}));
    const catalog = await requireCatalog(task, tool);
    const backup = catalog.backups.at(-1);
    if (backup === undefined) throw new Error('the repository does not list the new backup');
    await ensureHistory(task, tool, catalog, data_dir);
    await this.#record(task, tool, catalog.backups);
    await this.#applyRetention(task, tool, stanza);
    const damage = await describeDamage(task, tool, backup);
    if (damage !== null) throw new Error(damage);
    return markOf(backup);
  }

  async #applyRetention(task: Task, tool: PgBackRest, stanza?: StanzaRecord): Promise<void> {
    const until = suspendedUntil(this.#cluster());
    if (until !== null) return this.#log('info', `retention is suspended until ${until}`);
    // The backup exists by now, so another member need not take one.
    const expired = await expire(task, tool, this.#config(), stanza).catch((error: unknown) => {
      task.warn?.(`cannot apply retention: ${messageOf(error)}`);
      return [];
    });
    for (const label of expired)
      this.#log('info', `expired backup ${label} and the backups that depend on it`);
  }

  /** A backup restores without the record too, so a failure is only a warning. */
  async #record(task: Task, tool: PgBackRest, backups: readonly Backup[]): Promise<void> {
    const [backup, dynamic] = [backups.findLast(({ member }) => member !== null), this.#dynamic()];
    if (backup === undefined || dynamic === null) return;
    await recordCluster(task, { config: this.#config(), dynamic }, tool, backup).catch(
      (error: unknown) => {
        if (!task.signal.aborted)
          task.warn?.(`cannot keep the cluster's settings in the repository: ${messageOf(error)}`);
      },
    );
  }

  async verify(task: Task, label: string | undefined): Promise<BackupMark> {
    const members = () =>
      (this.#cluster()?.members ?? []).map((one) => new PeerCopy(one, this.#api(), task.clock));
    const { backup, isEarlier } = await verifyBackup(task, this.#config(), label, members);
    return { ...markOf(backup), ...(isEarlier && { isEarlier }) };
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
