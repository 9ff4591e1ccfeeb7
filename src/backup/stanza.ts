/**
 * Creates the stanza, once, and upgrades it after a major upgrade. An unmounted share looks like a new repository,
 * so the cluster records where it has had a stanza: in etcd, and on its members in case etcd is lost.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import * as z from 'zod';
import { readJson, writeJson } from '../base/json-file.ts';
import { backupFolder, repositoryPath, stanzaOf } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { readVersions } from '../postgres/exec/versions.ts';
import { readSystemIdentifier } from '../postgres/wal/controlbytes.ts';
import { type Catalog, type Database, readCatalog } from './catalog.ts';
import { optionOf, type PgBackRest, sectionOf } from './pgbackrest.ts';
import { type StanzaRecord, type State, stanzaRecord } from './state.ts';
import type { Task } from './task.ts';

const MAX_RECORDS = 8;
const STORES = ['s3-bucket', 'gcs-bucket', 'azure-container', 'sftp-host'];

export interface OpenedStanza {
  /** Null: the stanza is new, or missing. */
  readonly catalog: Catalog | null;
  /** The last one is of this stanza. */
  readonly stanzas: StanzaRecord[];
  /** Set if the stanza is missing. */
  readonly problem: string | null;
  /** Changes with each major upgrade or rollback. Absent: this member has had none. */
  readonly upgradeId?: string;
}

const formerSystems = (config: Config): readonly string[] =>
  readVersions(config.tenure.state_dir)?.formerSystems ?? [];

/** Whether the cluster was this database system before `tenurectl upgrade`, or before its rollback. */
export function isFormerSystem(config: Config, database: Database): boolean {
  return formerSystems(config).some((one) => Number(one) === database.systemIdentifier);
}

/** On the primary. @throws Error the stanza cannot be read or created, or is another cluster's */
export async function openStanza(
  task: Task,
  config: Config,
  tool: PgBackRest,
  state: State | null,
): Promise<OpenedStanza> {
  const { data_dir: dataDir } = config.postgresql;
  const systemIdentifier = await readSystemIdentifier(dataDir);
  let catalog = await readCatalog(task, tool);
  if (catalog !== null && catalog.systemIdentifier !== Number(systemIdentifier)) {
    if (!isFormerSystem(config, catalog))
      throw new Error(
        `stanza ${tool.stanza} belongs to another database system; set tenure.backup.stanza to an unused name`,
      );
    await tool.run(task, ['stanza-upgrade', '--no-online'], { 'pg1-path': dataDir });
    catalog = await readCatalog(task, tool);
  }
  const id = stanzaId(config, systemIdentifier);
  const records = [...(state?.stanzas ?? []), ...(await readLocal(config))];
  const former = formerSystems(config);
  // A record from before an upgrade describes the same stanza.
  const [found] = [systemIdentifier, ...former.toReversed()]
    .map((system) => stanzaId(config, system))
    .flatMap((wanted) => records.filter((one) => one.id === wanted));
  const known = found ? { ...found, id } : inheritedRecord(id, state, catalog);
  const creates = catalog === null && (known === undefined || state?.job?.newStanza === true);
  if (creates) await tool.run(task, ['stanza-create', '--no-online'], { 'pg1-path': dataDir });
  const hadWal = catalog !== null && catalog.archive !== null && catalog.backups.length === 0;
  const record = creates ? { id } : (known ?? { id, ...(hadWal && { hadWal }) });
  await saveLocal(config, record);
  return {
    catalog,
    ...(former.length > 0 && { upgradeId: `${former.at(-1)} ${systemIdentifier}` }),
    stanzas: withRecord(state?.stanzas ?? [], record),
    problem:
      catalog === null && !creates
        ? `stanza ${tool.stanza} is missing from ${repositoryPath(sectionOf(config))} on ${config.name}, although this cluster had it there; mount or repair the repository, or, if it is lost for good, run tenurectl backup create --new-stanza${config.backupRepo ? ' --repo 2' : ''}`
        : null,
  };
}

/** On a member that has just seen the stanza. */
export async function rememberStanza(
  config: Config,
  record: StanzaRecord | undefined,
): Promise<void> {
  const systemIdentifier = await readSystemIdentifier(config.postgresql.data_dir);
  await saveLocal(config, { ...record, id: stanzaId(config, systemIdentifier) });
}

/** Earlier releases kept no records and wrote no annotations, but their state shows that they had a stanza, and when. */
function inheritedRecord(
  id: string,
  state: State | null,
  catalog: Catalog | null,
): StanzaRecord | undefined {
  if (state === null || state.stanzas !== undefined) return undefined;
  const { newest, problem, since } = state;
  if (newest === null) return problem === null ? { id } : undefined;
  const isSameStanza = catalog?.backups.some(({ label }) => label === newest.label) ?? true;
  return isSameStanza ? { id, unannotated: { from: since - 1000, to: newest.at } } : undefined;
}

function stanzaId(config: Config, systemIdentifier: string): string {
  const section = sectionOf(config);
  const identity = [
    systemIdentifier,
    ...STORES.map((name) => optionOf(section, `repo1-${name}`)),
    repositoryPath(section),
    stanzaOf(config),
  ];
  return createHash('sha256').update(JSON.stringify(identity)).digest('hex').slice(0, 16);
}

function withRecord(records: readonly StanzaRecord[], record: StanzaRecord): StanzaRecord[] {
  return [...records.filter(({ id }) => id !== record.id), record].slice(-MAX_RECORDS);
}

const localFile = (config: Config): string => join(backupFolder(config), 'stanzas.json');

async function readLocal(config: Config): Promise<StanzaRecord[]> {
  const remedy = 'delete it while the repository is mounted';
  return (await readJson(localFile(config), z.array(stanzaRecord), { remedy })) ?? [];
}

async function saveLocal(config: Config, record: StanzaRecord): Promise<void> {
  await writeJson(localFile(config), withRecord(await readLocal(config), record));
}
