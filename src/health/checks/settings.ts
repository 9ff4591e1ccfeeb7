/** Whether a standby would run with the primary's settings after its promotion. */

import { NEWEST_VERSION } from '../../base/program-versions.ts';
import { type Binaries, canRestart, outdatedText } from '../../core/model/binaries.ts';
import type { Diagnostics, ServerSetting } from '../../protocol/diagnostics.ts';
import {
  diagnosed,
  diagnosticsOf,
  type Facts,
  type Finding,
  leaderOf,
  mayBePrimary,
  need,
  type Results,
  type Step,
  settingOf,
  statusOf,
  step,
} from '../facts.ts';
import { type FindingKinds, RESTART_PENDING } from '../finding-kind.ts';
import {
  editConfig,
  removeOverrides,
  restartPending,
  setParameter,
  tenurectl,
} from '../remedies.ts';
import {
  describeDifference,
  isShown,
  type SettingDifference,
  settingDifferences,
} from '../setting-differences.ts';
import { checkCommits, hasWeakCommits } from './commits.ts';
import { checkReads } from './reads.ts';

export const SETTINGS_FINDINGS: FindingKinds = {
  'settings.differ': { endangersFailover: true },
  'settings.not-shared': { cluster: true, followsConfiguration: true },
  'settings.outdated-binaries': {
    openStep: RESTART_PENDING,
    workedOnBy: ['rolling-restart', 'upgrade'],
  },
  'settings.pending-restart': { passes: 'always', openStep: RESTART_PENDING },
  'settings.reads-fail': { cluster: true },
  'settings.subscription-loses-rows': { cluster: true },
  'settings.version-differs': { workedOnBy: ['rolling-restart', 'upgrade'] },
  'settings.version-too-new': { cluster: true },
  'settings.weak-commit': {},
};

/** A standby stops replaying when one of these is lower than on its primary. */
export const STANDBY_LIMITS: readonly string[] = [
  'max_connections',
  'max_wal_senders',
  'max_worker_processes',
  'max_prepared_transactions',
  'max_locks_per_transaction',
];
const DURABILITY: readonly string[] = ['fsync', 'full_page_writes', 'synchronous_commit'];

export function* checkSettings(facts: Facts): Results {
  const members = (yield* need(null, facts.status))?.members ?? [];
  for (const { name, outdated } of members)
    if (outdated) yield outdatedBinaries(facts, name, outdated);
  for (const { name, pendingRestart } of members)
    if (pendingRestart)
      yield {
        id: 'settings.pending-restart',
        severity: 'warning',
        member: name,
        problem: `Changed settings wait for a restart of PostgreSQL: ${pendingNames(facts, name)}.`,
        impact: 'They take effect unplanned at the next crash or switchover.',
        remedy: [restartPending(facts, name)],
      };
  yield* checkShared(facts);
  let reference: Diagnostics | undefined;
  const diagnostics = yield* diagnosed(facts);
  yield* checkCommits(facts, diagnostics);
  yield* checkReads(facts, diagnostics);
  for (const member of diagnostics) {
    if ((yield* need(member.name, member.settings)) === null) continue;
    reference ??= member;
    if (member === reference) continue;
    for (const difference of settingDifferences(reference, member))
      yield* compare(facts, reference, member, difference);
  }
  yield* checkSupported(diagnostics);
}

/** `init` refuses such a version. A daemon with a hand-written file runs it, because a refusal would be an outage. */
function* checkSupported(diagnostics: readonly Diagnostics[]): Results {
  const major = diagnostics
    .map((one) => Math.floor(Number(settingOf(one, 'server_version_num')) / 10_000))
    .find((version) => version > NEWEST_VERSION);
  if (major === undefined) return;
  yield {
    id: 'settings.version-too-new',
    severity: 'warning',
    member: null,
    problem: `The cluster runs PostgreSQL ${major}, but this release of Tenure supports versions up to ${NEWEST_VERSION}.`,
    impact:
      'Failover and rejoining depend on WAL and control files, which a major version can change.',
    remedy: [step(`Install a release of Tenure that supports PostgreSQL ${major}`)],
  };
}

/** An earlier `init` wrote pg_hba into each machine's file. Rules for LDAP or RADIUS may be there for their secret. */
function* checkShared(facts: Facts): Results {
  const all = facts.members.flatMap(({ name }) => diagnosticsOf(facts, name) ?? []);
  const inFile = ({ policy, hba }: Diagnostics): boolean =>
    policy.localKeys.includes('pg_hba') &&
    !(hba.known && hba.value.rules.some(({ method }) => ['ldap', 'radius'].includes(method)));
  if (facts.services && all.filter(inFile).length > all.length / 2)
    yield {
      id: 'settings.not-shared',
      severity: 'warning',
      member: null,
      problem: 'The machines keep pg_hba, and perhaps other settings, in their own main.yml.',
      impact: 'edit-config has no effect on those settings, and the machines can come to differ.',
      remedy: [
        step(
          'Compare the files, and move what they share into the cluster',
          'tenurectl migrate-config',
        ),
      ],
    };
}

function outdatedBinaries(facts: Facts, member: string, binaries: Binaries): Finding {
  const finding = {
    id: 'settings.outdated-binaries',
    member,
    problem: `The server does not run the installed files: ${outdatedText(binaries)}.`,
  };
  if (!canRestart(binaries))
    return {
      ...finding,
      severity: 'error',
      impact: 'PostgreSQL does not come back after a restart or crash.',
      remedy: [
        step(`Install PostgreSQL ${binaries.running} or a later minor release on ${member}`),
      ],
    };
  return {
    ...finding,
    severity: 'warning',
    impact: 'The installed fixes are not in effect, and loading an extension can fail.',
    remedy: [
      step(
        'Restart the members that need it, one at a time',
        tenurectl(facts, 'restart', [], ['--rolling', '--pending']),
      ),
    ],
  };
}

function pendingNames({ members }: Facts, member: string): string {
  const names = members.find(({ name }) => name === member)?.pendingSettings;
  return names?.join(', ') || 'see pending_restart in pg_settings';
}

function* compare(
  facts: Facts,
  reference: Diagnostics,
  member: Diagnostics,
  difference: SettingDifference,
): Results {
  const { name } = member;
  const { parameter, primary: other, standby: own } = difference;
  if (isJudgedElsewhere(facts, [member, reference], difference)) return;
  const isLower = Number(own?.value) < Number(other?.value);
  const tooLow =
    STANDBY_LIMITS.includes(parameter) && reference.name === leaderOf(facts) && isLower;
  if (!tooLow && !mayBePrimary(facts, name)) return;
  const problem = `${describeDifference(difference, reference.name, name)}.`;
  if (parameter === 'server_version_num')
    return yield {
      id: 'settings.version-differs',
      severity: 'warning',
      member: name,
      problem,
      impact: 'A failover changes the PostgreSQL version.',
      remedy: [
        step(
          'Install the same minor version on both, then restart the older one',
          tenurectl(facts, 'restart', [isLower ? name : reference.name]),
        ),
      ],
    };
  const pending = [name, reference.name].filter(
    (one) => (own ?? other)?.needsRestart && statusOf(facts, one)?.pendingRestart,
  );
  yield {
    id: 'settings.differ',
    subject: parameter,
    severity: tooLow ? 'error' : 'warning',
    member: name,
    problem,
    impact: tooLow
      ? 'A standby stops replaying WAL when this is lower than on the primary.'
      : `A failover to ${name} changes how the database behaves.`,
    // Setting a value could undo a change that is being rolled out.
    remedy:
      pending.length > 0
        ? pending.map((one) => restartPending(facts, one))
        : equalize(facts, reference, member, difference, tooLow),
  };
}

/** The checks of commits and of the archive report these, with a better remedy. */
function isJudgedElsewhere(
  facts: Facts,
  members: readonly Diagnostics[],
  { parameter, standby }: SettingDifference,
): boolean {
  if (parameter === 'synchronous_commit') return members.some((one) => hasWeakCommits(facts, one));
  return ['archive_mode', 'archive_command'].includes(parameter) && standby === undefined;
}

/** The steps that give both members the same value. */
function equalize(
  facts: Facts,
  reference: Diagnostics,
  member: Diagnostics,
  difference: SettingDifference,
  tooLow: boolean,
): Step[] {
  const { parameter, primary: other, standby: own } = difference;
  const overrides = (one: Diagnostics): Step[] => removeOverrides(facts, one, parameter);
  const restart = (one: Diagnostics): Step[] =>
    (own ?? other)?.needsRestart ? [restartPending(facts, one.name)] : [];
  if (other === undefined) {
    const inFiles = `Remove ${parameter} from the PostgreSQL configuration files of ${member.name}, and reload`;
    const removal = overrides(member);
    return [...(removal.length > 0 ? removal : [step(inFiles)]), ...restart(member)];
  }
  // No command is printed, because it would have to show the value, or could remove the only copy of a secret.
  if (!isShown(difference)) {
    const source = other.alterSystem ? `ALTER SYSTEM on ${reference.name}` : reference.name;
    const where = 'in its own file if it is a secret or a path, and otherwise with edit-config';
    return [step(`Give ${member.name} the value of ${parameter} from ${source}: ${where}`)];
  }
  const having = ({ value }: ServerSetting): number =>
    facts.members.filter((one) => settingOf(diagnosticsOf(facts, one.name), parameter) === value)
      .length;
  const primaryDeviates = (standby: ServerSetting): boolean => {
    if (DURABILITY.includes(parameter)) return other.value === 'off';
    // The applications run with what ALTER SYSTEM has set on the primary, and may rely on it.
    if (other.alterSystem) return false;
    const isOutnumbered = !tooLow && having(standby) > having(other);
    return isOutnumbered || (overrides(reference).length > 0 && overrides(member).length === 0);
  };
  if (own !== undefined && primaryDeviates(own))
    return [
      setParameter(facts, parameter, own.value),
      ...overrides(reference),
      ...restart(reference),
    ];
  return [
    shareValue(facts, parameter, other.value),
    ...overrides(member),
    ...(other.alterSystem ? overrides(reference) : []),
    ...restart(member),
  ];
}

/** A standby refuses serializable transactions, so only a primary may have that default. */
function shareValue(facts: Facts, parameter: string, value: string): Step {
  if (parameter !== 'default_transaction_isolation' || value !== 'serializable')
    return setParameter(facts, parameter, value);
  return step(
    `Set ${parameter} for whichever member is the primary`,
    editConfig(facts, `postgresql.parameters_primary.${parameter}=${value}`),
  );
}
