/** Rewrites the configuration files of a restored copy, so that it has the source's settings but does not act as the source. */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { readIfThere, writeAtomically } from '../base/files.ts';
import { isObject, type Tree } from '../base/objects.ts';
import type { Config } from '../config/config.ts';
import { CACHE_FILE } from '../config/dynamic.ts';
import { effectiveSettings, initialDynamicConfiguration } from '../config/effective.ts';
import { describeFound, isSecretPath, pathText } from '../config/errors.ts';
import { parseJson } from '../core/model/input-limits.ts';
import { isControlled } from '../postgres/conf/commandline.ts';
import { isGenerated, withoutTemporary } from '../postgres/conf/conffile.ts';
import {
  isRecoverySetting,
  parseSettingLine,
  readSetting,
  settingsIn,
  unquoteSetting,
} from '../postgres/conf/conftext.ts';
import type { Connect } from './isolated-server.ts';
import { RestoreReport } from './restore-report.ts';
import { isSourceParameter, type RestoredDynamic, restoredDynamic } from './source-settings.ts';

type Parameters = Readonly<Record<string, string>>;

export interface Detached {
  /** The new cluster's `/config`. */
  readonly dynamic: Tree;
  /** The parameters that the files set, on the source and on the new primary. */
  readonly before: Parameters;
  readonly after: Parameters;
}

export interface SourceFiles {
  readonly dynamic: Tree | null;
  /** Those that the source's daemon took from `/config` or from its own file. */
  readonly parameters: Parameters;
  readonly pg_hba: string;
  readonly pg_ident: string;
}

/** For a new member whose file was not derived from the source's, as with `init --restore-from`. */
export interface Adaptation {
  /** Whether a parameter in the source's files may stay. */
  fits(name: string, value: string): boolean;
  /** Stands in for the source's `/config`. What leads to the source is still left out, apart from the keys in `kept`. */
  settings(files: SourceFiles): {
    readonly dynamic: Tree;
    readonly kept: readonly string[];
    readonly notes: readonly string[];
  };
  /** Runs on the restored server, before it is detached. */
  inspect(connect: Connect, parameters: Parameters): Promise<void>;
}

const AUTO_CONF = 'postgresql.auto.conf';
const INCLUDE = /^\s*include(_dir|_if_exists)?\b.*/im;
const SET_BY_THE_DAEMON =
  /^(listen_addresses|port|cluster_name|hba_file|ident_file|data_directory|restart_after_crash|synchronous_standby_names|synchronized_standby_slots|sync_replication_slots)$/;

/** Includes go too: they may lead to the source's files. */
export function withoutSourceSettings(text: string, adaptation?: Adaptation): string {
  return text
    .split('\n')
    .filter((line) => isKept(line, adaptation))
    .join('\n');
}

function isKept(line: string, adaptation: Adaptation | undefined): boolean {
  const setting = parseSettingLine(line);
  if (!setting) return /^\s*(#|$)/.test(line);
  const { name, value } = setting;
  return !isSourceParameter(name) && adaptation?.fits(name, unquoteSetting(value)) !== false;
}

/** @throws Error the new configuration has the source's archive_command */
export async function detachFiles(
  config: Config,
  dataDir: string,
  report: RestoreReport = new RestoreReport(),
  adaptation?: Adaptation,
): Promise<Detached> {
  const { config_base_name: name } = config.postgresql;
  const read = async (file: string): Promise<string> => {
    // A member with a separate config_dir keeps only copies in its data directory.
    const path = join(dataDir, file);
    const text = (await readIfThere(path)) ?? (await readIfThere(`${path}.backup`));
    if (text !== null) report.keep(`source-${file}`, text);
    return text ?? '';
  };
  const take = async (file: string): Promise<string> => {
    const text = await read(file);
    for (const one of [file, `${file}.backup`]) await rm(join(dataDir, one), { force: true });
    return text;
  };
  const main = withoutTemporary(await take(`${name}.conf`));
  // A server that no daemon managed has its own settings in the main file.
  const base = (await take(`${name}.base.conf`)) || (isGenerated(main) ? '' : main);
  const auto = await take(AUTO_CONF);
  const files: SourceFiles = {
    dynamic: parseTree(await take(CACHE_FILE)),
    parameters: configuredIn(main),
    pg_hba: await read('pg_hba.conf'),
    pg_ident: await read('pg_ident.conf'),
  };
  const dynamic = adaptation
    ? adaptDynamic(adaptation, files, report)
    : chooseDynamic(config, files.dynamic, report);
  const { server, settings } = effectiveSettings(config, dynamic, { allMembersRunTenure: true });
  const primary = server.byRole?.primary;
  const parameters = { ...server.parameters, ...primary?.parameters };
  const command = parameters.archive_command;
  if (
    command &&
    [main, base, auto].some((text) => readSetting(text, 'archive_command') === command)
  )
    throw new Error(
      "the new cluster has the source's archive_command and would write to its archive; remove or change it",
    );

  const [newBase, newAuto] = [
    withoutSourceSettings(base, adaptation),
    withoutSourceSettings(auto, adaptation),
  ];
  await writeAtomically(join(dataDir, `${name}.base.conf.backup`), newBase, 0o600);
  await writeAtomically(join(dataDir, AUTO_CONF), newAuto, 0o600);
  // The daemon writes /config from this file if the restore cannot reach etcd at its end.
  await writeAtomically(join(dataDir, CACHE_FILE), JSON.stringify(dynamic), 0o600);

  reportRemovedLines(`${name}.base.conf`, base, report, adaptation);
  reportRemovedLines(AUTO_CONF, auto, report, adaptation);
  const after = { ...settingsIn(newBase), ...parameters, ...settingsIn(newAuto) };
  if (isGenerated(main)) reportMemberSettings(main, `${name}.base.conf`, parameters, report);
  if (adaptation === undefined) {
    reportReplacedRules('pg_hba.conf', files.pg_hba, primary?.pgHba ?? server.pgHba, report);
    reportReplacedRules(
      'pg_ident.conf',
      files.pg_ident,
      primary?.pgIdent ?? server.pgIdent,
      report,
    );
  }
  if (settings.synchronousMode !== 'off' && settings.synchronousModeStrict)
    report.say('synchronous_mode_strict is on: commits wait until a second member has joined.');
  return { dynamic, before: settingsIn([base, main, auto].join('\n')), after };
}

function configuredIn(main: string): Parameters {
  const all = isGenerated(main) ? settingsIn(main.slice(INCLUDE.exec(main)?.index)) : {};
  const isConfigured = (name: string): boolean =>
    !SET_BY_THE_DAEMON.test(name) && !isSourceParameter(name) && !isControlled(name);
  return Object.fromEntries(Object.entries(all).filter(([name]) => isConfigured(name)));
}

function adaptDynamic(adaptation: Adaptation, files: SourceFiles, report: RestoreReport): Tree {
  const { dynamic, kept, notes } = adaptation.settings(files);
  const restored = restoredDynamic(dynamic, {}, kept);
  for (const note of notes) report.say(note);
  reportLeftOut(restored, report);
  return restored.dynamic;
}

function reportLeftOut({ leftOut, reasons }: RestoredDynamic, report: RestoreReport): void {
  for (const { path, reason } of reasons)
    report.say(`Left out of the dynamic configuration: ${pathText(path)} (${reason}).`);
  if (reasons.length > 0) report.keep('left-out.yml', stringify(leftOut, { version: '1.1' }));
}

function chooseDynamic(config: Config, source: Tree | null, report: RestoreReport): Tree {
  const bootstrap = initialDynamicConfiguration(config);
  if (source === null) {
    report.say(
      `The backup has no readable ${CACHE_FILE}, so the dynamic configuration comes from bootstrap.dcs.`,
    );
    return bootstrap;
  }
  const restored = restoredDynamic(source, bootstrap);
  const { dynamic, overridden } = restored;
  report.say('The dynamic configuration is restored as it was at the time of that backup.');
  reportLeftOut(restored, report);
  const written = overridden.filter(([key = '']) => key in config.bootstrapDynamic);
  if (written.length > 0)
    report.say(`Not taken from bootstrap.dcs: ${written.map(pathText).join(', ')}.`);
  return dynamic;
}

function parseTree(text: string): Tree | null {
  const value = parseJson(text);
  return isObject(value) ? value : null;
}

/** Only names are printed, because commands and connection strings can hold passwords. */
function reportRemovedLines(
  file: string,
  text: string,
  report: RestoreReport,
  adaptation: Adaptation | undefined,
): void {
  const names = text
    .split('\n')
    .filter((line) => !isKept(line, adaptation))
    .map((line) => parseSettingLine(line)?.name ?? INCLUDE.exec(line)?.[0].trim() ?? 'a bad line')
    // pgBackRest has just written this one.
    .filter((name) => file !== AUTO_CONF || !isRecoverySetting(name));
  if (names.length > 0) report.say(`Left out of ${file}: ${[...new Set(names)].join(', ')}.`);
}

/** The generated file is the only trace of the source member's own file. Its lines before the include are the daemon's defaults. */
function reportMemberSettings(
  main: string,
  baseName: string,
  now: Parameters,
  report: RestoreReport,
): void {
  const include = INCLUDE.exec(main);
  if (include !== null && !include[0].includes(`'${baseName}'`))
    report.say(`The source's postgresql.custom_conf is not restored: ${include[0]}.`);
  const differing = Object.entries(settingsIn(main.slice(include?.index))).filter(
    ([name, value]) =>
      !SET_BY_THE_DAEMON.test(name) &&
      !isRecoverySetting(name) &&
      (now[name] === undefined ? !isControlled(name) : now[name] !== value),
  );
  for (const [name, value] of differing) {
    const shown = describeFound(
      value,
      isSecretPath([name]) || /command|conninfo|dsn|key$/.test(name),
    );
    const state = now[name] === undefined ? 'does not set it' : 'has another value';
    report.say(`The source had ${name} = ${shown}; the new member ${state}.`);
  }
}

function reportReplacedRules(
  file: string,
  text: string,
  now: readonly string[] | null,
  report: RestoreReport,
): void {
  const rule = (line: string): string => line.replace(/#.*/, '').trim().replace(/\s+/g, ' ');
  const kept = new Set(['', ...(now ?? []).map(rule)]);
  const lost = text.split('\n').filter((line) => !kept.has(rule(line)));
  if (now !== null && lost.length > 0)
    report.say(`The new ${file} lacks ${lost.length} of the source's rules; see source-${file}.`);
}
