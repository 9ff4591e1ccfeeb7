/**
 * Finds what would keep the running server from starting again. PostgreSQL checks its directory and reads its keys and
 * settings at a start, and runs on if they are spoilt later.
 */
import { readlink, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { entriesOf, unlessMissing } from '../../base/files.ts';
import { accessStamp } from '../../base/users/exposure.ts';
import type { StartObstacle } from '../../protocol/files.ts';
import { settingsOf } from '../conf/configuration.ts';
import { readSetting, settingLine } from '../conf/conftext.ts';
import { readWithIncludes } from '../conf/included.ts';
import { trialStart } from '../conf/trial-start.ts';
import type { Places } from '../options.ts';
import type { Parts } from '../parts.ts';
import type { ServerSettings } from '../postgres.ts';
import { closeDataDirectory } from '../provision/data-mode.ts';

/** A start fails without these. They hold nothing that a member cannot do without, so they can be created again. */
const EMPTY_FOLDERS =
  `pg_commit_ts pg_dynshmem pg_logical pg_logical/mappings pg_logical/snapshots pg_notify
  pg_snapshots`.split(/\s+/);
/** A start fails without these too, and only another copy has their contents. */
const CONTENTS =
  `PG_VERSION global/pg_control base pg_multixact pg_replslot pg_subtrans pg_tblspc pg_twophase pg_wal
  pg_xact`.split(/\s+/);
const PATH_SETTINGS =
  `ssl_cert_file ssl_key_file ssl_ca_file ssl_crl_file ssl_dh_params_file hba_file ident_file
  log_directory unix_socket_directories`.split(/\s+/);

/** The trial reads copies of the data directory's files. */
const TRIAL_FOLDER = /[^\s"]*tenure-trial-\w+/g;

export class NextStart {
  readonly #parts: Parts;
  /** What the last trial start that succeeded has read. */
  #passedWith = '';

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Also corrects the mode of the data directory. @throws Error the trial start could not be made */
  async obstacles(): Promise<StartObstacle[]> {
    const { places, log } = this.#parts;
    await closeDataDirectory(places.dataDir, log);
    const found = await directoryObstacles(places);
    return found.length > 0 ? found : await this.#trial();
  }

  /** The server's private key, if it uses one. */
  async keyFile(): Promise<string | null> {
    const file = readSetting(await this.#settingsText(), 'ssl_key_file');
    return file ? resolve(this.#parts.places.dataDir, file) : null;
  }

  /** The daemon writes postgresql.conf anew for each start, so its present text does not matter. */
  async #settingsText(): Promise<string> {
    const { places } = this.#parts;
    const own = Object.entries(this.#settings.parameters).map(([name, value]) =>
      settingLine(name, value),
    );
    const auto = await readWithIncludes(join(places.dataDir, 'postgresql.auto.conf'));
    return [await readWithIncludes(places.userConf), ...own, auto].join('\n');
  }

  /** A member that starts again is nearly always a standby. */
  get #settings(): ServerSettings {
    return settingsOf(this.#parts.configuration.settings, 'standby');
  }

  /** A trial costs three runs of postgres, so it is repeated only after a change. */
  async #trial(): Promise<StartObstacle[]> {
    const [{ places }, settings] = [this.#parts, this.#settings];
    const text = await this.#settingsText();
    const named = PATH_SETTINGS.flatMap((name) => readSetting(text, name)?.split(',') ?? []);
    const paths = [places.userConf, 'postgresql.auto.conf', 'server.crt', 'server.key', ...named];
    const rules = [settings.pgHba ? [] : places.hba, settings.pgIdent ? [] : places.ident].flat();
    const files = [...paths, ...rules].map((path) => resolve(places.dataDir, path.trim()));
    const inputs = JSON.stringify([text, settings.pgHba, await accessStamp(files)]);
    if (inputs === this.#passedWith) return [];
    const { failures } = await trialStart(this.#parts, settings);
    if (failures.length === 0) this.#passedWith = inputs;
    return failures.slice(0, 1).map((why) => ({
      kind: 'trial',
      subject: 'PostgreSQL',
      problem: `a trial start fails: ${withoutLineText(why).replace(TRIAL_FOLDER, () => places.dataDir)}`,
      advice: 'correct the file or setting that this names',
    }));
  }
}

/** PostgreSQL quotes words of an invalid line. They may be a password, and the finding is stored and sent on. */
export function withoutLineText(why: string): string {
  const [, line, file] =
    /line (\d+) of configuration file "([^"]+)"/.exec(why) ??
    /^line (\d+) of (pg_hba|pg_ident) is invalid/.exec(why) ??
    [];
  if (file !== undefined) return `line ${line} of ${file} is invalid`;
  return why.replace(/, near token ".*?"(?=;|$)/g, '');
}

async function directoryObstacles({ dataDir }: Places): Promise<StartObstacle[]> {
  const found: StartObstacle[] = [];
  if ((await stat(dataDir)).uid !== process.geteuid?.())
    found.push({ kind: 'owner', subject: dataDir, problem: `${dataDir} belongs to another user` });
  const tablespaces = await entriesOf(join(dataDir, 'pg_tblspc'));
  for (const name of [
    ...EMPTY_FOLDERS,
    ...CONTENTS,
    ...tablespaces.map((oid) => `pg_tblspc/${oid}`),
  ]) {
    const subject = join(dataDir, name);
    if ((await stat(subject).catch(unlessMissing)) !== null) continue;
    const target = await readlink(subject).catch(() => null);
    if (target !== null)
      found.push({
        kind: 'other',
        subject,
        problem: `the link ${subject} leads to ${target}, which does not exist`,
        advice: 'mount or move that directory back, or correct the link',
      });
    else if (EMPTY_FOLDERS.includes(name))
      found.push({ kind: 'folder', subject, problem: `${subject} is missing` });
    // Otherwise it is a tablespace that has just been dropped.
    else if (CONTENTS.includes(name))
      found.push({
        kind: 'other',
        subject,
        problem: `${subject} is missing`,
        advice: 'move it back, or clone the member again with tenurectl reinit',
      });
  }
  return found;
}
