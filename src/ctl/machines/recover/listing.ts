/** What the catalog of `tenure.backup` knows. `restore_command` cannot tell the end of an archive from a gap in it. */
import { withIoTimeout, withTool } from '../../../backup/access-check.ts';
import { type Catalog, type Database, readLineage } from '../../../backup/catalog.ts';
import { withOtherRepository } from '../../../backup/other-repository.ts';
import type { PgBackRest } from '../../../backup/pgbackrest.ts';
import type { BackupMark } from '../../../backup/state.ts';
import { isoSeconds, surveyArchive } from '../../../backup/survey.ts';
import { segmentAt } from '../../../backup/target.ts';
import { messageOf } from '../../../base/errors.ts';
import { repositoriesOf } from '../../../config/backup.ts';
import type { Config } from '../../../config/config.ts';
import { formatLsn } from '../../../core/model/lsn.ts';
import { shell } from '../../../health/remedies.ts';
import {
  IO_TIMEOUT,
  lastBackupAt,
  laterStanzas,
  QUIET,
  readStanzas,
  type Stanza,
} from '../setup/backups/repository.ts';

export interface Listing {
  /** Such as "stanza shop in /mnt/backups". */
  readonly title: string;
  /** The last WAL file of the survivor's database system that was archived, or that a backup needs. Empty: none. */
  readonly lastSegment: string;
  /** Completes "the archive …": later data to which no WAL of the survivor's leads. */
  readonly elsewhere: string | null;
  /** A backup that the cluster has taken, and that is later than all in the repository. */
  readonly lacks: string | null;
  /** Why the second repository cannot be read. Absent: it can, or there is none. */
  readonly secondError?: string | undefined;
  /** The end of the newest restore window. */
  readonly restore: {
    readonly end: string;
    readonly segment: string;
    readonly command: string;
  } | null;
}

export interface ListingRequest {
  readonly config: Config;
  /** The repository, as it was written. */
  readonly place: string;
  readonly system: string;
  readonly segmentSize: number;
  /** The newest backup according to the survivors' keys. */
  readonly newest: BackupMark | null;
}

export function readListing(request: ListingRequest): Promise<Listing> {
  const { config, place, system, newest } = request;
  return withTool(withIoTimeout(config, IO_TIMEOUT), async (tool) => {
    const stanzas = await readStanzas(tool, tool.stanza);
    const own = stanzas.find(({ name }) => name === tool.stanza);
    if (!own?.catalog) throw new Error(own?.error ?? `${place} has no stanza ${tool.stanza}`);
    const { catalog } = own;
    const isOwn = (one: Database): boolean => one.systemIdentifier === Number(system);
    const second = await readSecond(config, tool.stanza);
    // restore_command reads both repositories.
    const ends = [catalog, ...(second.catalog ? [second.catalog] : [])]
      .flatMap((one) => [...one.earlier, one])
      .filter(isOwn)
      .flatMap(({ archive, backups }) =>
        [archive, ...backups].map((one) => one?.lastSegment ?? ''),
      );
    const later = laterStanzas(own, stanzas);
    const [latest = own] = stanzas
      .filter(({ name, backups }) => backups.length > 0 && later.some((one) => one.name === name))
      .sort((a, b) => lastBackupAt(b) - lastBackupAt(a));
    const elsewhere = [
      ...(isOwn(catalog)
        ? []
        : [
            `continues with another database system (PostgreSQL ${catalog.version}), as after a major upgrade or its rollback`,
          ]),
      ...later.map(({ name, has }) => `also has stanza ${name}, which ${has}`),
    ];
    return {
      title: `stanza ${own.name} in ${place}`,
      lastSegment: ends.sort().at(-1) ?? '',
      elsewhere: elsewhere.join(', and ') || null,
      lacks: newest !== null && newest.at > lastBackupAt(own) ? newest.label : null,
      secondError: second.error,
      restore: await restoreOf(request, tool.withStanza(latest.name), latest),
    };
  });
}

async function readSecond(
  config: Config,
  stanza: string,
): Promise<{ readonly catalog?: Catalog; readonly error?: string }> {
  const [, second] = repositoriesOf(config);
  if (second === undefined) return {};
  return await withOtherRepository(QUIET, second, stanza, async (catalog) => ({ catalog })).catch(
    (error: unknown) => ({ error: messageOf(error) }),
  );
}

async function restoreOf(
  { config, place, segmentSize }: ListingRequest,
  tool: PgBackRest,
  { name, catalog }: Stanza,
): Promise<Listing['restore']> {
  if (catalog === null) return null;
  const { windows, isComplete } = await surveyArchive(QUIET, config, tool, catalog);
  const end = windows.at(-1)?.to;
  if (end === undefined) return null;
  const target = isComplete ? [] : ['--lsn', formatLsn(end.lsn)];
  return {
    end: `${isoSeconds(end.at)} (${formatLsn(end.lsn)})`,
    segment: segmentAt(await readLineage(QUIET, tool, catalog), end.lsn - segmentSize, segmentSize),
    command: shell('tenurectl', 'init', '--restore-from', place, '--stanza', name, ...target),
  };
}
