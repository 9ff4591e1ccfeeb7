/** Checks a change of `/config` against this member's machine, files and logins. It changes nothing. */

import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf, orElse } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import type { Tree } from '../../base/objects.ts';
import { backupOverrides, withClusterBackup } from '../../config/cluster-backup.ts';
import type { Config } from '../../config/config.ts';
import { effectiveSettings } from '../../config/effective.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import { ownKeysOf, sharedPostgresqlKeys, withKey } from '../../config/shared-keys.ts';
import { parameterProblem, parametersOf } from '../../config/unusable-parameters.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { upstreamOf } from '../../core/situation.ts';
import { changes } from '../../peers/config-checks.ts';
import { settingsOf } from '../../postgres/conf/configuration.ts';
import { readSetting } from '../../postgres/conf/conftext.ts';
import { readWithIncludes } from '../../postgres/conf/included.ts';
import { hasTlsRule } from '../../postgres/conf/self-signed.ts';
import { type TrialSettings, trialStart } from '../../postgres/conf/trial-start.ts';
import { databaseOf, type Parts } from '../../postgres/parts.ts';
import { presentTarget } from '../../postgres/sql/local-session.ts';
import type { ConfigChange, ConfigCheck } from '../../protocol/config-check.ts';
import { exceededLimits } from './in-use.ts';
import { fileOf, overridesOf } from './overrides.ts';
import { type Access, lockouts, type OwnLogin } from './own-logins.ts';

export interface Subject {
  /** The member's own file. */
  readonly config: Config;
  readonly parts: Parts;
  readonly cluster: ClusterView | null;
}

type Findings = Partial<ConfigCheck>;
type Check = (subject: Subject, change: ConfigChange) => Findings | Promise<Findings>;

const CHECKS: readonly Check[] = [
  checkValues,
  checkStart,
  checkLimits,
  checkLogins,
  checkCron,
  checkOverrides,
  checkBackup,
];

export async function checkChange(subject: Subject, change: ConfigChange): Promise<ConfigCheck> {
  const found: Findings[] = [];
  for (const check of CHECKS)
    try {
      found.push(await check(subject, change));
    } catch (error) {
      found.push({ warnings: [`the change was not fully checked there: ${messageOf(error)}`] });
    }
  const texts = (kind: 'problems' | 'rejected' | 'warnings'): string[] => [
    ...new Set(found.flatMap((one) => one[kind] ?? [])),
  ];
  return {
    problems: texts('problems'),
    rejected: texts('rejected'),
    warnings: texts('warnings'),
    overrides: found.flatMap((one) => one.overrides ?? []),
    ownKeys: ownKeysOf(subject.config),
  };
}

function configAfter(config: Config, { without = [] }: ConfigChange): Config {
  const own = sharedPostgresqlKeys(config);
  const keys = without.filter((key) => key in own);
  return {
    ...config,
    ...keys.reduce<Tree>((tree, key) => withKey(tree, key, undefined), { ...config }),
  };
}

function settingsAround(
  config: Config,
  change: ConfigChange,
  role: 'primary' | 'standby',
): [before: TrialSettings, after: TrialSettings] {
  return [
    settingsWith(config, change.before, role),
    settingsWith(configAfter(config, change), change.after, role),
  ];
}

function settingsWith(config: Config, dynamic: Tree, role: 'primary' | 'standby'): TrialSettings {
  const { server } = effectiveSettings(config, dynamic, { allMembersRunTenure: true });
  const { parameters, recoveryConf, pgHba, pgIdent } = settingsOf(server, role);
  return { parameters, recoveryConf, pgHba, pgIdent };
}

function checkValues(_subject: Subject, { before, after }: ConfigChange): Findings {
  const rejected = parametersOf(after, before).flatMap(({ name, value }) => {
    const problem = parameterProblem(name, value);
    return problem === null ? [] : `${name}: ${problem}`;
  });
  return { rejected };
}

/** What is wrong already is not held against the change, which may be a part of the repair. */
async function checkStart({ config, parts }: Subject, change: ConfigChange): Promise<Findings> {
  const found: ConfigCheck = { problems: [], rejected: [], warnings: [], overrides: [] };
  let tried: TrialSettings | null = null;
  for (const role of ['primary', 'standby'] as const) {
    const [before, after] = settingsAround(config, change, role);
    if (isDeepStrictEqual(after, before) || isDeepStrictEqual(after, tried)) continue;
    tried = after;
    const { rejected, failures } = await trialStart(parts, after);
    if (rejected.size === 0 && failures.length === 0) continue;
    const known = await trialStart(parts, before);
    for (const [name, why] of rejected)
      if (known.rejected.get(name) !== why) found.rejected.push(why);
    for (const why of failures)
      if (known.failures.includes(why))
        found.warnings.push(`a trial start fails also without the change: ${why}`);
      else found.problems.push(`PostgreSQL cannot run with the change: ${why}`);
  }
  return found;
}

async function checkLimits({ config, parts }: Subject, change: ConfigChange): Promise<Findings> {
  const [before, after] = settingsAround(config, change, 'primary');
  return { problems: await exceededLimits(parts, before.parameters, after.parameters) };
}

async function checkLogins(subject: Subject, change: ConfigChange): Promise<Findings> {
  const { config, parts } = subject;
  const { host } = await presentTarget(parts);
  const local: OwnLogin = {
    purpose: 'the daemon',
    credentials: parts.options.superuser,
    database: databaseOf(parts.options),
    address: host.startsWith('/') ? null : host.replace(/^localhost$/, '127.0.0.1'),
  };
  const problems: string[] = [];
  for (const role of ['primary', 'standby'] as const) {
    const [before, after] = settingsAround(config, change, role);
    const logins = [local, ...(role === 'primary' ? remoteLogins(subject, change.after) : [])];
    problems.push(...lockouts(logins, await accessOf(parts, before), await accessOf(parts, after)));
  }
  return { problems };
}

/** The other members are assumed to use the same roles as this one. */
function remoteLogins({ config, parts: { options }, cluster }: Subject, dynamic: Tree): OwnLogin[] {
  const ofInit = cluster?.machineAddresses !== undefined;
  const addresses = (cluster?.members ?? [])
    // A machine of init logs in to its own server through HAProxy.
    .filter(({ name }) => ofInit || name !== config.name)
    .flatMap((member) => upstreamOf(member)?.host ?? []);
  const { usePgRewind } = effectiveSettings(config, dynamic, {
    allMembersRunTenure: true,
  }).settings;
  const database = databaseOf(options);
  const pooler = ofInit ? config.tenure.poolers?.[0]?.user : undefined;
  const logins = [
    { purpose: 'replication', credentials: options.replication, database: null },
    ...(usePgRewind || ofInit
      ? [{ purpose: 'pg_rewind', credentials: options.rewind ?? options.superuser, database }]
      : []),
    ...(pooler
      ? [{ purpose: 'PgBouncer', credentials: { password: '', ...pooler }, database }]
      : []),
  ];
  return logins.flatMap((login) =>
    [...new Set(addresses)].map((address) => ({ ...login, address })),
  );
}

async function autoConfOf({ places }: Parts): Promise<string> {
  return (await readIfThere(join(places.dataDir, 'postgresql.auto.conf'))) ?? '';
}

async function accessOf(
  parts: Parts,
  { parameters, pgHba, pgIdent }: TrialSettings,
): Promise<Access> {
  const { places } = parts;
  const lines = async (
    named: string | undefined,
    given: typeof pgHba,
    usual: string,
  ): Promise<readonly string[]> =>
    named === undefined && given !== null
      ? given
      : [(await readIfThere(resolve(places.configDir, named ?? usual))) ?? ''];
  const base = await readWithIncludes(places.userConf);
  const ssl =
    readSetting(await autoConfOf(parts), 'ssl') ?? parameters.ssl ?? readSetting(base, 'ssl');
  return {
    hba: await lines(parameters.hba_file, pgHba, places.hba),
    ident: await lines(parameters.ident_file, pgIdent, places.ident),
    ssl: ssl === null ? hasTlsRule(pgHba) : parseBoolean(ssl) === true,
    systemUser: systemUser(),
  };
}

/** A container may run under a uid without a name. */
function systemUser(): string {
  return orElse(() => userInfo().username, '');
}

function checkCron({ config }: Subject, change: ConfigChange): Findings {
  const logsIn = (dynamic: Tree): boolean => {
    const { parameters, pgHba } = settingsWith(config, dynamic, 'primary');
    return (
      /\bpg_cron\b/.test(parameters.shared_preload_libraries ?? '') &&
      parseBoolean(parameters['cron.use_background_workers']) !== true &&
      parameters['cron.host'] === undefined &&
      pgHba?.some((rule) => /^host.*\strust\b/.test(rule)) === false
    );
  };
  const warning =
    'pg_cron logs in to localhost without a password, which no pg_hba rule admits; also set -p cron.use_background_workers=on';
  return logsIn(change.after) && !logsIn(change.before) ? { warnings: [warning] } : {};
}

async function checkOverrides({ config, parts }: Subject, change: ConfigChange): Promise<Findings> {
  return { overrides: overridesOf(config, change, await autoConfOf(parts)) };
}

/** A problem is only a warning, because the package, the mount or the secrets may follow the change. */
async function checkBackup({ config, parts }: Subject, change: ConfigChange): Promise<Findings> {
  if (!changes(change, 'tenure', 'backup')) return {};
  const { backupProblem } = await import('../../backup/access-check.ts');
  const problem = await backupProblem(parts.clock, withClusterBackup(config, change.after));
  return {
    warnings: problem === null ? [] : [problem],
    overrides: backupOverrides(config, change.after).map((key) => ({ key, by: fileOf(config) })),
  };
}
