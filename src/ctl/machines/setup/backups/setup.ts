/** The part of `init` that concerns backups, up to the writing of machine.yml. */
import { join } from 'node:path';
import { programProblem } from '../../../../backup/access-check.ts';
import { parseTarget } from '../../../../backup/target.ts';
import { clock } from '../../../../base/clock.ts';
import { messageOf } from '../../../../base/errors.ts';
import { exists } from '../../../../base/files.ts';
import { type Tree, valueAt } from '../../../../base/objects.ts';
import { bootId, isAlive } from '../../../../base/proc.ts';
import { entriesInFile } from '../../../../config/backup.ts';
import { sharedBackup } from '../../../../config/cluster-backup.ts';
import { STORED_OPTION } from '../../../../config/schema/backup.ts';
import { parseBoolean } from '../../../../config/schema/values.ts';
import { dataDirOf } from '../../../../machines/daemon/config.ts';
import { readLocalSecrets, writeLocalSecrets } from '../../../../machines/secrets/files.ts';
import { withChanges } from '../../../../machines/secrets/secrets.ts';
import type { ClusterSettings, Machine, Passwords } from '../../../../machines/settings.ts';
import { isEmpty } from '../../../../machines/system/folders.ts';
import { requirementProblems } from '../../../../postgres/requirements/check.ts';
import type { Requirements } from '../../../../postgres/requirements/read.ts';
import { readControlHeader } from '../../../../postgres/wal/controlfile.ts';
import { confirmName } from '../../../../procedures/runner.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import type { InitOptions } from '../../arguments.ts';
import { checkSize, readSecretsFile } from '../../secret/input.ts';
import { spaceProblems } from '../disk-space.ts';
import { createDirectories, type Host } from '../install.ts';
import { backupProblems, stanzaFor } from './checks.ts';
import { type Journal, readJournal, writeJournal } from './journal.ts';
import { requestOf } from './options.ts';
import {
  QUIET,
  type Repository,
  readStanzas,
  repositoryFrom,
  unusedStanza,
  withRepository,
} from './repository.ts';
import { restoreDirectory } from './restore-step.ts';
import { restoredSection } from './restored-settings.ts';
import { planLines, readSource, type Source } from './source.ts';

interface Inputs {
  readonly secrets: Repository['secrets'];
  readonly source: Source | undefined;
  /** Of an interrupted restore. */
  readonly journal: Journal | null;
}

/** Changes nothing. */
export async function readBackupSetup(host: Host, options: InitOptions): Promise<BackupSetup> {
  const { terminal } = host;
  const { restoreFrom, secretsFile, backupOption = [], stanza, time, lsn } = options;
  const given =
    secretsFile === undefined ? [] : [...(await readSecretsFile(terminal, secretsFile))];
  // The repository that is restored from becomes the new cluster's first.
  const secrets = new Map(options.repo === '2' ? entriesInFile(given, 2) : given);
  checkSize(withChanges([], secrets, 0));
  const journal = await interruptedRestore(host);
  if (restoreFrom === undefined) {
    if (journal === null)
      return new BackupSetup(host, options, { secrets, journal, source: undefined });
    throw new Error(
      `a restore into ${journal.restore?.dataDir} was interrupted; repeat it with --restore-from, or move that directory away`,
    );
  }
  const same = journal?.restore?.request === requestOf(options) ? journal.restore : undefined;
  const target =
    same?.target ??
    parseTarget(time !== undefined ? { time } : lsn !== undefined ? { lsn } : { end: true });
  const missing = await programProblem(QUIET, null);
  if (missing !== null) throw new Error(missing);
  try {
    const source = await readSource(terminal, repositoryFrom(restoreFrom, backupOption, secrets), {
      stanza: same?.stanza ?? stanza,
      label: options.backup,
      target,
      repo: options.repo === '2' ? 2 : 1,
      allSecrets: new Map(given),
    });
    return new BackupSetup(host, options, { secrets, journal, source });
  } catch (cause) {
    const text = messageOf(cause);
    if (options.repo === '2') throw new Error(text.replaceAll(' repo1-', ' repo2-'), { cause });
    const mayBeSecond =
      text.includes('repo1') &&
      [...secrets.keys(), ...backupOption].some((one) => one.startsWith('repo2-'));
    throw mayBeSecond
      ? new Error(`${text}. For a second repository, add --repo 2`, { cause })
      : cause;
  }
}

/** Null also for data that a daemon has used: they may be the only copy of later commits. */
export async function interruptedRestore({
  layout,
}: Pick<Host, 'layout'>): Promise<Journal | null> {
  const journal = await readJournal(layout);
  if (journal?.restore === undefined || journal.phase !== 'preparing') return null;
  const { dataDir, process: running } = journal.restore;
  if (running !== undefined && running.boot === bootId() && isAlive(running))
    throw new Error(
      `tenurectl init is already restoring on this machine, as process ${running.pid}`,
    );
  const isUsed =
    (await exists(`${dataDir}.tenure/daemon.json`)) || (await exists(`${dataDir}/postmaster.pid`));
  return isUsed || !(await exists(dataDir)) ? null : journal;
}

export class BackupSetup {
  readonly scope: string;
  readonly #host: Host;
  readonly #options: InitOptions;
  readonly #secrets: Inputs['secrets'];
  readonly #source: Source | undefined;
  /** Where the new cluster's backups go. */
  readonly #repository: Repository | undefined;
  #journal: Journal;
  #stanza: string;

  constructor(host: Host, options: InitOptions, { secrets, source, journal }: Inputs) {
    this.#host = host;
    this.#options = options;
    this.#secrets = secrets;
    this.#source = source;
    this.#journal = journal ?? { phase: 'preparing' };
    this.scope = options.scope ?? source?.stanza.scope ?? '';
    this.#stanza = this.scope;
    const { backupRepository: place, backupOption = [] } = options;
    if (place !== undefined) this.#repository = repositoryFrom(place, backupOption, secrets);
    else if (this.scope === source?.stanza.scope) this.#repository = source.repository;
  }

  /** The version of PostgreSQL that the backup needs. */
  get version(): number | null {
    return this.#source?.version ?? null;
  }

  /** Whether this data directory is left from an interrupted restore, and so no obstacle. */
  owns(machine: Machine): boolean {
    return this.#journal.restore?.dataDir === dataDirOf(machine);
  }

  /** The source's roles keep their names, because its pg_hba rules use them. */
  withSource(cluster: ClusterSettings): ClusterSettings {
    const record = this.#source?.record;
    if (record === undefined) return cluster;
    const { superuser, replication, rewind = cluster.roles.rewind } = record.roles;
    const areUsable =
      replication !== rewind &&
      [replication, rewind].every(
        (name) => /^\w+$/.test(name) && name !== superuser && name !== cluster.roles.superuser,
      );
    return {
      ...cluster,
      pgbouncer:
        cluster.pgbouncer ||
        parseBoolean(valueAt(record.dynamic, ['tenure', 'pgbouncer'])) === true,
      roles: { ...cluster.roles, ...(areUsable && { replication, rewind }) },
    };
  }

  /** Also chooses the stanza. @param adoptedDir the data directory of an adopted server */
  async problems(machine: Machine, adoptedDir: string | undefined): Promise<string[]> {
    const [source, repository] = [this.#source, this.#repository];
    const problems = await this.#missing(machine, source?.record?.requirements);
    if (source !== undefined && !this.owns(machine)) {
      const tablespaces = `${dataDirOf(machine)}.tablespaces`;
      if (!isEmpty(tablespaces)) problems.push(`${tablespaces} already exists; move it away`);
      problems.push(...(await spaceProblems(dataDirOf(machine), source.backup.databaseBytes)));
    }
    if (source === undefined && repository === undefined) return problems;
    const local = await backupProblems(machine, repository?.section, this.version);
    if (repository === undefined || local.length > 0) return [...problems, ...local];
    try {
      const stanzas = await withRepository(repository, (tool) => readStanzas(tool, this.scope));
      const system = adoptedDir && (await readControlHeader(adoptedDir)).systemIdentifier;
      this.#stanza = source
        ? unusedStanza(this.scope, [...stanzas, source.stanza])
        : stanzaFor(this.scope, String(repository.section.repository), stanzas, system);
      return problems;
    } catch (error) {
      return [...problems, messageOf(error)];
    }
  }

  /** Shows the plan of a restore and asks. @returns its steps */
  async approve(machine: Machine): Promise<Step[]> {
    const [source, { terminal }, { force, dryRun }] = [this.#source, this.#host, this.#options];
    if (source === undefined) return [];
    const request = requestOf(this.#options);
    const continues = this.owns(machine) && this.#journal.restore?.request === request;
    const place = this.#repository?.section.repository;
    const stanza = (continues && this.#journal.backup?.stanza) || this.#stanza;
    const backups = place === undefined ? undefined : `new stanza ${stanza} in ${place}`;
    for (const line of planLines(source, this.scope, backups)) terminal.say(line);
    if (backups && source.record?.backup.second)
      terminal.say('The new cluster has no second repository until you set tenure.backup.second.');
    const restored = this.#journal.restore?.result
      ? ' Data that it has already restored lack what was archived since.'
      : '';
    if (continues) terminal.say(`Continuing the interrupted restore.${restored}`);
    else if (!force && !dryRun)
      await confirmName({ terminal, scope: this.scope }, `Restore it on ${machine.name}?`);
    const run = async (): Promise<void> => {
      const earlier = this.#journal.restore;
      await createDirectories(this.#host, machine);
      if (!continues || !earlier?.result || !(await exists(join(earlier.dataDir, 'PG_VERSION'))))
        this.#journal = await restoreDirectory({
          host: this.#host,
          machine,
          source,
          request,
          earlier,
        });
      const missing = await this.#missing(machine, this.#journal.restore?.result?.requirements);
      if (missing.length > 0)
        throw new Error(
          `${missing.join('; ')}. The restored data are kept; run this command again to continue, with --skip-extension-check to do without`,
        );
      await this.#createStanza(source, dataDirOf(machine));
    };
    return [
      {
        title: `Restore backup ${source.backup.label}, and replay the archive`,
        details: [dataDirOf(machine)],
        run,
      },
    ];
  }

  /** Stores the secrets, and the section for main.yml. @returns the passwords of the restored roles */
  async save(): Promise<Passwords | undefined> {
    const { layout } = this.#host;
    // A copy without backups must not hold the keys to those of its source.
    const keepsKeys = this.#source === undefined || this.#repository !== undefined;
    const kept = new Map(
      [...this.#secrets].filter(([name]) => keepsKeys || !STORED_OPTION.test(name)),
    );
    await writeLocalSecrets(
      layout,
      withChanges(await readLocalSecrets(layout), kept, clock.wall().getTime()),
    );
    await writeJournal(layout, { ...this.#journal, backup: this.#section() });
    return this.#journal.passwords;
  }

  #section(): Tree | undefined {
    if (this.#repository === undefined) return undefined;
    const stanza = this.#stanza === this.scope ? {} : { stanza: this.#stanza };
    const given = { ...this.#repository.section, ...stanza };
    const backup = restoredSection(this.#source?.record?.backup ?? {}, given);
    return sharedBackup({ tenure: { backup } }) ?? given;
  }

  async #missing(machine: Machine, requirements: Requirements | undefined): Promise<string[]> {
    const { version } = this;
    if (requirements === undefined || version === null) return [];
    const needed = this.#options.skipExtensionCheck
      ? { ...requirements, extensions: [], libraries: [] }
      : requirements;
    return await requirementProblems(needed, { binDir: machine.bin_dir, version, clock });
  }

  /** The name is chosen anew and taken at once. Another restore of the same data may have taken it during the copy. */
  async #createStanza(source: Source, dataDir: string): Promise<void> {
    const repository = this.#repository;
    if (repository === undefined) return;
    await withRepository(repository, async (tool) => {
      const stanzas = await readStanzas(tool, this.#stanza);
      const { repository: place, stanza: chosen = this.scope } = this.#journal.backup ?? {};
      const isInUse = stanzas.some(
        ({ name, catalog, error }) => name === chosen && (error ?? catalog?.archive),
      );
      const keepsName = place === repository.section.repository && !isInUse;
      this.#stanza = keepsName
        ? String(chosen)
        : unusedStanza(this.scope, [...stanzas, source.stanza]);
      await writeJournal(this.#host.layout, { ...this.#journal, backup: this.#section() });
      // The daemon tries again, and a repository that is full must not keep the cluster down.
      await tool
        .withStanza(this.#stanza)
        .run(QUIET, ['stanza-create', '--no-online'], { 'pg1-path': dataDir })
        .catch((error: unknown) =>
          this.#host.terminal.warn(`Warning: backups fail: ${messageOf(error)}`),
        );
    });
  }
}
