/** Commits that a failover can lose although standbys are synchronous, because synchronous_commit is below `on`. */
import { IMPORT_NAME } from '../../core/slots/consumer-slots.ts';
import { hasSynchronousState } from '../../protocol/cluster-status.ts';
import type { CommitSettingFacts, Diagnostics } from '../../protocol/diagnostics.ts';
import {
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
import {
  editConfig,
  identifier,
  psql,
  removeOverrides,
  roleDefault,
  setParameter,
} from '../remedies.ts';

const PARAMETER = 'synchronous_commit';

export const WEAK_COMMIT_IDS: readonly string[] = [
  'settings.subscription-loses-rows',
  'settings.weak-commit',
];

const isWeak = (value = 'on'): boolean => ['off', 'local', 'remote_write'].includes(value);

/** False if a daemon has not reported what `checkCommits` needs. */
export function knowsCommitSettings(facts: Facts): boolean {
  const leader = diagnosticsOf(facts, leaderOf(facts) ?? '');
  const all = facts.members.map(({ name }) => diagnosticsOf(facts, name));
  return leader?.settings.known === true && all.some((one) => one?.commitSettings.known);
}

/** Whether `checkCommits` reports this member's own value. */
export function hasWeakCommits(facts: Facts, member: Diagnostics): boolean {
  const { name, settings } = member;
  // The value of parameters_replica ends with a promotion.
  const ends = settings.known && settings.value[PARAMETER]?.byRole && name !== leaderOf(facts);
  return (
    isInSynchronousMode(facts) &&
    mayBePrimary(facts, name) &&
    !ends &&
    isWeak(settingOf(member, PARAMETER))
  );
}

const isInSynchronousMode = ({ status }: Facts): boolean =>
  status.known && status.value.synchronousMode !== 'off';

/** @param members the leader's diagnostics first */
export function* checkCommits(facts: Facts, members: readonly Diagnostics[]): Results {
  const leader = leaderOf(facts);
  if (statusOf(facts, leader ?? '')?.role === 'standby_leader') return;
  yield* checkServers(facts, members);
  // Every member has the same catalogs.
  const source = members.find(({ commitSettings }) => commitSettings.known) ?? members[0];
  const found = source && (yield* need(source.name, source.commitSettings));
  if (!source || !found) return;
  const primary = leader ?? source.name;
  for (const one of found.subscriptions) yield* checkSubscription(facts, primary, one);
  if (isInSynchronousMode(facts))
    for (const one of found.defaults) yield weakDefault(facts, primary, one);
}

function weakCommit(
  value: string,
  where: string,
  remedy: readonly Step[],
  member: string | null = null,
): Finding {
  return {
    id: 'settings.weak-commit',
    severity: 'warning',
    member,
    problem: `${PARAMETER} is ${value} ${where}.`,
    impact:
      value === 'remote_write'
        ? 'Those commits are acknowledged before a standby has them on disk. They can be lost if its machine fails too.'
        : 'Those commits are acknowledged before a standby has them, and a failover can lose them.',
    remedy,
  };
}

function* checkServers(facts: Facts, members: readonly Diagnostics[]): Results {
  for (const member of members.filter((one) => hasWeakCommits(facts, one))) {
    const value = settingOf(member, PARAMETER) ?? '';
    const own = removeOverrides(facts, member, PARAMETER);
    const byRole = member.settings.known && member.settings.value[PARAMETER]?.byRole;
    const shared = byRole
      ? step(`Set ${PARAMETER} to on in postgresql.parameters_primary`, editConfig(facts))
      : setParameter(facts, PARAMETER, 'on');
    yield own.length > 0
      ? weakCommit(value, `on ${member.name}`, own, member.name)
      : weakCommit(value, "in the server's configuration", [shared]);
  }
}

function weakDefault(
  facts: Facts,
  primary: string,
  { role, database, value }: CommitSettingFacts['defaults'][number],
): Finding {
  const { subject, target } = roleDefault(role, database);
  const reset = step(
    'Unless those commits may be lost, remove the setting. Open sessions keep it until they reconnect',
    psql(facts, primary, [`ALTER ${target} RESET ${PARAMETER}`]),
  );
  return { ...weakCommit(value, `for ${subject}`, [reset]), subject };
}

/** The apply worker tells the publisher what it has committed, and the publisher never sends that again. */
function* checkSubscription(
  facts: Facts,
  primary: string,
  { name, database, value }: CommitSettingFacts['subscriptions'][number],
): Results {
  // An import ends at a failover, and compares the rows.
  if (!facts.status.known || facts.members.length < 2 || IMPORT_NAME.test(name)) return;
  const waits = isInSynchronousMode(facts) || facts.status.value.members.some(hasSynchronousState);
  if (waits && !isWeak(value)) return;
  const what = `subscription ${name} in database ${database}`;
  const alter = step(
    'Let the subscription wait for a standby',
    psql(
      facts,
      primary,
      [`ALTER SUBSCRIPTION ${identifier(name)} SET (${PARAMETER} = on)`],
      database,
    ),
  );
  yield {
    id: 'settings.subscription-loses-rows',
    // The leader changes `off` by itself, so it has failed. Any other value, like asynchronous replication, is a choice.
    severity: waits && value === 'off' ? 'error' : 'warning',
    member: null,
    subject: `${database}.${name}`,
    problem: waits
      ? `${PARAMETER} is ${value} for ${what}.`
      : `Replication is asynchronous, and the cluster has the ${what}.`,
    impact:
      'The publisher does not send again what only the old primary has received. After a failover those rows stay missing, without an error.',
    remedy: [
      ...(waits
        ? []
        : [step('Enable a synchronous mode', editConfig(facts, 'synchronous_mode=quorum'))]),
      ...(isWeak(value) ? [alter] : []),
    ],
  };
}
