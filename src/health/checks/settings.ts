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
import type { FindingKinds } from '../finding-kind.ts';
import { literal, removeOverrides, restartPending, setParameter, tenurectl } from '../remedies.ts';
import { checkCommits, hasWeakCommits } from './commits.ts';
import { checkReads } from './reads.ts';

export const SETTINGS_FINDINGS: FindingKinds = {
  'settings.differ': { endangersFailover: true },
  'settings.not-shared': { cluster: true, followsConfiguration: true },
  'settings.outdated-binaries': { workedOnBy: ['rolling-restart', 'upgrade'] },
  'settings.pending-restart': { passes: 'always', workedOnBy: ['rolling-restart'] },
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
/** The rewind and timing checks judge these. */
const NOT_COMPARED: readonly string[] = ['data_checksums', 'recovery_min_apply_delay'];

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
    const settings = yield* need(member.name, member.settings);
    if (settings === null) continue;
    reference ??= member;
    for (const entry of Object.entries(settings)) yield* compare(facts, reference, member, entry);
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
  [parameter, own]: [string, ServerSetting],
): Results {
  const { name } = member;
  const other = reference.settings.known ? reference.settings.value[parameter] : undefined;
  if (
    other === undefined ||
    other.value === own.value ||
    own.byRole ||
    other.byRole ||
    NOT_COMPARED.includes(parameter) ||
    (parameter === 'synchronous_commit' &&
      [member, reference].some((one) => hasWeakCommits(facts, one)))
  )
    return;
  const tooLow =
    STANDBY_LIMITS.includes(parameter) &&
    reference.name === leaderOf(facts) &&
    Number(own.value) < Number(other.value);
  if (!tooLow && !mayBePrimary(facts, name)) return;
  const problem = `${parameter} is ${literal(own.value)} on ${name} and ${literal(other.value)} on ${reference.name}.`;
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
          tenurectl(facts, 'restart', [
            Number(own.value) < Number(other.value) ? name : reference.name,
          ]),
        ),
      ],
    };
  const pending = [name, reference.name].filter(
    (one) => own.needsRestart && statusOf(facts, one)?.pendingRestart,
  );
  // The primary's value wins, unless it is unsafe, the primary alone overrides the shared one, or most members differ.
  const having = (value: string): number =>
    facts.members.filter((one) => settingOf(diagnosticsOf(facts, one.name), parameter) === value)
      .length;
  const outnumbered = !tooLow && having(own.value) > having(other.value);
  const overrides = (one: Diagnostics): Step[] => removeOverrides(facts, one, parameter);
  const primaryDeviates = DURABILITY.includes(parameter)
    ? other.value === 'off'
    : outnumbered || (overrides(reference).length > 0 && overrides(member).length === 0);
  const [deviant, value] = primaryDeviates ? [reference, own.value] : [member, other.value];
  const change = [
    setParameter(facts, parameter, value),
    ...overrides(deviant),
    ...(own.needsRestart ? [restartPending(facts, deviant.name)] : []),
  ];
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
    remedy: pending.length > 0 ? pending.map((one) => restartPending(facts, one)) : change,
  };
}
