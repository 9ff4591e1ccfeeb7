import { join } from 'node:path';
import { parse } from 'yaml';
import { queryThrough } from '../../../../backup/cluster-record.ts';
import type { Adaptation } from '../../../../backup/detach.ts';
import { restoreData, UNFINISHED } from '../../../../backup/restore.ts';
import { clock } from '../../../../base/clock.ts';
import { messageOf } from '../../../../base/errors.ts';
import {
  entriesOf,
  exists,
  makePrivateFolder,
  removeIfThere,
  syncFile,
} from '../../../../base/files.ts';
import { type Tree, valueAt } from '../../../../base/objects.ts';
import { bootId, identify } from '../../../../base/proc.ts';
import { removeTree } from '../../../../base/remove-tree.ts';
import type { Config } from '../../../../config/config.ts';
import { loadTree } from '../../../../config/load.ts';
import { overlay } from '../../../../config/merge.ts';
import type { Collations } from '../../../../core/model/collations.ts';
import { dataDirOf, tenureConfig } from '../../../../machines/daemon/config.ts';
import { PGBOUNCER_ROLE } from '../../../../machines/pgbouncer/config.ts';
import { ensureRole, type Sql } from '../../../../machines/postgres/sql.ts';
import { type Machine, newPasswords, type Passwords } from '../../../../machines/settings.ts';
import { isEmpty } from '../../../../machines/system/folders.ts';
import { findProgram } from '../../../../machines/system/programs.ts';
import { requirementProblems } from '../../../../postgres/requirements/check.ts';
import { readWithCollations, requirementsSchema } from '../../../../postgres/requirements/read.ts';
import { progressOn } from '../../../backup/progress.ts';
import type { Host } from '../install.ts';
import { type Journal, journalFile, type RestoreEntry, writeJournal } from './journal.ts';
import { QUIET, withRepository } from './repository.ts';
import { fitsMachine, restoredSettings } from './restored-settings.ts';
import type { Source } from './source.ts';

export interface Restoration {
  readonly host: Host;
  readonly machine: Machine;
  readonly source: Source;
  readonly request: string;
  /** An earlier attempt, which no daemon has used. */
  readonly earlier: RestoreEntry | undefined;
}

/** @returns the journal, with the result */
export async function restoreDirectory(restoration: Restoration): Promise<Journal> {
  const { host, machine, source, request, earlier } = restoration;
  const { layout } = host;
  const dataDir = dataDirOf(machine);
  const own = identify(process.pid);
  const restore: RestoreEntry = {
    request,
    dataDir,
    stanza: source.stanza.name,
    target: source.target,
    ...(own && { process: { ...own, boot: bootId() } }),
  };
  let resumes = false;
  if (earlier !== undefined) {
    // A result must not outlive its files.
    await writeJournal(layout, { phase: 'preparing', restore: { ...earlier, result: undefined } });
    resumes = await clearAttempt(
      earlier.dataDir,
      earlier.dataDir === dataDir && earlier.request === request,
    );
  }
  const passwords = newPasswords();
  await writeJournal(layout, { phase: 'preparing', restore });
  const result = await copyAndReplay(restoration, passwords, resumes).catch(
    async (cause: unknown) => {
      if (isEmpty(dataDir)) await removeIfThere(journalFile(layout));
      throw new Error(
        `${messageOf(cause)}. No cluster was created; run this command again when the cause is removed`,
        { cause },
      );
    },
  );
  await syncFile(join(dataDir, 'postgresql.base.conf'));
  const journal: Journal = { phase: 'preparing', passwords, restore: { ...restore, result } };
  await writeJournal(layout, journal);
  return journal;
}

/** @returns whether the files that were already copied are kept. pgBackRest then compares their checksums. */
export async function clearAttempt(dataDir: string, mayKeep: boolean): Promise<boolean> {
  const copy = join(dataDir, UNFINISHED, 'data');
  const keeps =
    mayKeep &&
    ((await exists(join(copy, 'PG_VERSION'))) || (await exists(join(copy, 'backup.manifest'))));
  const empty = async (folder: string, kept: string | null): Promise<void> => {
    for (const name of await entriesOf(folder))
      if (name !== kept && name !== 'lost+found') await removeTree(join(folder, name));
  };
  await empty(`${dataDir}.tenure`, null);
  await empty(dataDir, keeps ? UNFINISHED : null);
  await empty(join(dataDir, UNFINISHED), 'data');
  await (keeps ? removeTree(join(copy, 'postmaster.pid')) : empty(`${dataDir}.tablespaces`, null));
  return keeps;
}

function plannedConfig(machine: Machine, passwords: Passwords): Config {
  const tree: Tree = parse(tenureConfig(machine, passwords), { version: '1.1' });
  return loadTree({ name: machine.layout.tenure, tree, layers: [], warnings: [] }, {}).config;
}

/** Also while PgBouncer is off, because the source's password must not open the new cluster. @returns whether the source had the role */
async function renewPoolerRole(
  sql: Sql,
  { cluster }: Machine,
  passwords: Passwords,
): Promise<boolean> {
  const found = await sql(`SELECT 1 FROM pg_roles WHERE rolname = '${PGBOUNCER_ROLE}'`);
  if (cluster.pgbouncer || found.length > 0)
    await ensureRole(sql, PGBOUNCER_ROLE, passwords.pgbouncer);
  return found.length > 0;
}

/** For a backup whose `/config` lacks this choice, the role is its only trace. */
function withFormerPooler(dynamic: Tree, show: (line: string) => void): Tree {
  if (valueAt(dynamic, ['tenure', 'pgbouncer']) !== undefined) return dynamic;
  if (findProgram('pgbouncer') !== null) return overlay(dynamic, { tenure: { pgbouncer: true } });
  show(
    'The source ran PgBouncer. Install it, and run tenurectl edit-config -s tenure.pgbouncer=true.',
  );
  return dynamic;
}

function collationLines({ used, provided }: Collations): string[] {
  return used.flatMap(({ name, recorded }) => {
    if (provided[name] === undefined || recorded === null || recorded === provided[name]) return [];
    return `The collation version of ${name} is ${recorded} in the backup and ${provided[name]} here, so its indexes are rebuilt.`;
  });
}

async function copyAndReplay(
  { host: { terminal, layout }, machine, source }: Restoration,
  passwords: Passwords,
  resumes: boolean,
): Promise<RestoreEntry['result']> {
  const { stanza, target, backup, record, version } = source;
  const config = plannedConfig(machine, passwords);
  const show = (line: string): void => terminal.say(`      ${line}`);
  const task = {
    ...QUIET,
    progress: progressOn(clock, show),
    warn: (text: string) => terminal.warn(`Warning: ${text}`),
  };
  const found = { rules: {}, requirements: requirementsSchema.parse({}) };
  let hadPooler = false;
  const adaptation: Adaptation = {
    fits: (name, value) => fitsMachine(name, value, machine.memory_bytes),
    settings: (files) => {
      const isCopy = machine.scope !== stanza.scope;
      const settings = restoredSettings(files, record, {
        machine,
        isCopy,
        initial: config.bootstrapDynamic,
      });
      found.rules = settings.rules;
      return settings;
    },
    inspect: async (connect, parameters) => {
      const sql = queryThrough(connect, 'postgres');
      hadPooler = await renewPoolerRole(sql, machine, passwords);
      const { requirements, collations } = await readWithCollations(sql, parameters);
      found.requirements = requirements;
      collationLines(collations).forEach(show);
      // The next steps log in to every database, which takes its locale.
      if (found.requirements.unknown.length === 0) return;
      const problems = await requirementProblems(found.requirements, {
        binDir: machine.bin_dir,
        version,
        clock,
      });
      if (problems.length > 0) throw new Error(problems.join('; '));
    },
  };
  const tablespaces = `${config.postgresql.data_dir}.tablespaces`;
  const request = {
    config,
    from: stanza.name,
    target,
    label: backup.label,
    tablespaces,
    adaptation,
    resumes,
  };
  const workDir = join(layout.lib, 'init-restore');
  await removeTree(workDir);
  await makePrivateFolder(workDir);
  try {
    const { dynamic, report } = await withRepository(
      source.repository,
      (tool) => restoreData(task, { ...request, tool }),
      workDir,
    );
    report.lines.forEach(show);
    return { ...found, dynamic: hadPooler ? withFormerPooler(dynamic, show) : dynamic };
  } finally {
    await removeTree(workDir);
  }
}
