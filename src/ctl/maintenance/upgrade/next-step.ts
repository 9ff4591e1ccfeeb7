/**
 * Decides the command's next step in an upgrade, a rollback or a finish. The daemons do the work, so that it goes on
 * without the command. The command requests it, and checks each result. Pure.
 */

import {
  isOpen,
  STATISTICS_REBUILT,
  type Upgrade,
  type UpgradeRecord,
  whyEmpty,
} from '../../../core/model/upgrade.ts';
import { liveMember, whyUnready } from '../../../procedures/members.ts';
import type { Step } from '../../../procedures/procedure.ts';
import { otherSiteNotes } from '../../sites/other-site.ts';
import { abandon, wait } from '../record-steps.ts';
import type { Facts } from './facts.ts';
import { isReversible } from './plan.ts';
import { backupLine, waitForBackup, waitForClone, waitForJob } from './waits.ts';

export type Goal = 'upgrade' | 'rollback' | 'finish';

export interface State {
  readonly id: string;
  /** The leader has `tenure.backup`. */
  readonly backups: boolean;
}

export interface Write {
  readonly record: UpgradeRecord;
  readonly modRevision: number;
}

type UpgradeStep = Step<State, Write>;

/** Whether the record shows that the goal has been requested. */
export function isRequested(goal: Goal, upgrade: Upgrade | undefined): upgrade is Upgrade {
  if (upgrade === undefined) return false;
  return goal === 'finish'
    ? upgrade.phase === 'finished'
    : upgrade.rollback === (goal === 'rollback');
}

/** @param planned what the operator has approved; null when a command continues */
export function nextStep(
  facts: Facts,
  goal: Goal,
  state: State,
  planned: UpgradeRecord | null,
): UpgradeStep {
  const { upgrade } = facts.view;
  if (upgrade?.id === state.id && isRequested(goal, upgrade))
    return follow(facts, goal, state, upgrade);
  if (planned === null || !stillApplies(planned, upgrade))
    return abandon('another command has changed the upgrade, or the rollback has completed');
  const record =
    goal === 'finish' && upgrade ? ({ ...upgrade, phase: 'finished' } as const) : planned;
  return {
    kind: 'act',
    why: `Requesting the ${goal}`,
    action: { record, modRevision: upgrade?.modRevision ?? 0 },
  };
}

/** The record may have changed while the operator read the plan. */
function stillApplies(planned: UpgradeRecord, upgrade: Upgrade | undefined): boolean {
  if (planned.phase === 'requested') return !isOpen(upgrade);
  if (upgrade?.id !== planned.id) return false;
  if (planned.phase === 'finished')
    return upgrade.phase === 'switched' && upgrade.rollback === planned.rollback;
  return planned.rollback ? upgrade.phase === 'switched' : isReversible(upgrade);
}

function follow(facts: Facts, goal: Goal, state: State, upgrade: Upgrade): UpgradeStep {
  const { phase, source, former, target, modRevision } = upgrade;
  const { leader, revision } = facts.view;
  if (phase === 'failed')
    return (
      serving(facts, former.version) ??
      abandon(
        `the upgrade failed, and the cluster runs on PostgreSQL ${former.version}: ${upgrade.error}`,
      )
    );
  if (phase === 'requested' || phase === 'converting') {
    const error = `${source} lost the leader key`;
    if (leader !== null && leader.name !== source)
      return {
        kind: 'act',
        why: `Cancelling: ${error}`,
        action: { record: { ...upgrade, phase: 'failed', error }, modRevision },
      };
    // A daemon that answers gives up by itself when its work stalls.
    const advance = liveMember(facts, source)?.error === null ? revision : 0;
    return wait(
      phase === 'requested'
        ? `Preparing PostgreSQL ${target.version} on ${source}`
        : `Stopping ${source} and running pg_upgrade`,
      advance,
    );
  }
  if (phase === 'stopping')
    return wait(
      liveMember(facts, source)?.error === null
        ? `Waiting for the leader to stop, so that ${source} can lead`
        : `Waiting for ${source}, which does not answer`,
    );
  if (!upgrade.ready.includes(source))
    return waitForJob(facts, source, `Starting ${source} on PostgreSQL ${target.version}`);
  if (goal === 'finish' && liveMember(facts, upgrade.keeper ?? '') !== null)
    return wait(`Deleting the data of PostgreSQL ${former.version} on ${upgrade.keeper}`);
  return (
    serving(facts, target.version) ??
    clones(facts, upgrade) ??
    completion(facts, goal, state, upgrade)
  );
}

function serving(facts: Facts, version: number): UpgradeStep | null {
  const why =
    facts.leader === null
      ? 'the cluster has no leader'
      : whyNotOn(facts, facts.leader.name, version);
  return why === null ? null : wait(`Waiting for the primary: ${why}`);
}

function whyNotOn(facts: Facts, name: string, version: number): string | null {
  const running = Math.floor((liveMember(facts, name)?.live.server_version ?? 0) / 10_000);
  return (
    whyUnready(facts, name) ?? (running === version ? null : `${name} runs PostgreSQL ${running}`)
  );
}

const isWaiting = (upgrade: Upgrade, name: string): boolean => whyEmpty(upgrade, name) !== null;

function clones(facts: Facts, upgrade: Upgrade): UpgradeStep | null {
  for (const name of upgrade.standbys) {
    // A member that is absent changes its version when it returns.
    if (isWaiting(upgrade, name) || liveMember(facts, name) === null) continue;
    if (whyNotOn(facts, name, upgrade.target.version) === null) continue;
    if (!upgrade.links?.includes(name)) return waitForClone(facts, name);
    // A daemon gives up by itself when its linking stalls.
    const { error, live } = liveMember(facts, name) ?? {};
    const advance = error === null && live?.state === 'stopped' ? facts.view.revision : undefined;
    return waitForJob(facts, name, `Upgrading ${name} by hard links`, advance);
  }
  return null;
}

function completion(facts: Facts, goal: Goal, state: State, upgrade: Upgrade): UpgradeStep {
  const { rollback, statistics, switchedAt = '', target, standbys } = upgrade;
  if (!rollback && statistics === undefined)
    return wait(
      'Rebuilding the statistics, and the indexes of changed collations and functions',
      facts.view.revision,
    );
  const backup = facts.status?.backup;
  const needsBackup = goal !== 'finish' && (state.backups || backup !== undefined);
  const backingUp = needsBackup ? waitForBackup(facts, switchedAt) : null;
  if (backingUp !== null) return backingUp;
  const absent = standbys.filter(
    (name) => liveMember(facts, name) === null && !facts.view.removedMembers?.includes(name),
  );
  const waiting = standbys.filter((name) => isWaiting(upgrade, name));
  const running = facts.members
    .map(({ name }) => name)
    .filter((name) => whyNotOn(facts, name, target.version) === null);
  const sentences = [
    `PostgreSQL ${target.version} runs on ${running.toSorted().join(', ')}.`,
    ...Object.entries(upgrade.notLinked ?? {}).map(
      ([name, why]) => `${name} could not use hard links: ${why}.`,
    ),
    ...absent.map((name) => `${name} is absent, and changes its version when it returns.`),
    ...waiting.map((name) => `${name} is cloned after --finish.`),
    ...(rollback || statistics === STATISTICS_REBUILT
      ? []
      : [`The statistics are incomplete; run ANALYZE in each database (${statistics}).`]),
    ...reindexingLines(upgrade),
    ...(needsBackup ? [backupLine(facts)] : []),
    ...(goal === 'finish' ? [] : otherSiteNotes(facts.view, goal)).map((text) => `Note: ${text}.`),
    ...keeperLines(facts, goal, upgrade),
    ...(goal === 'finish' ? [] : [`When you are satisfied, run: tenurectl upgrade --finish`]),
  ];
  if (goal === 'upgrade' && upgrade.reindexing?.left.length)
    return abandon(
      ['the cluster is upgraded, but not every index or row was repaired.', ...sentences].join(
        '\n',
      ),
    );
  return { kind: 'done', why: sentences.join('\n') };
}

function* keeperLines(facts: Facts, goal: Goal, { keeper, former }: Upgrade): Generator<string> {
  const data = `the data of PostgreSQL ${former.version}`;
  if (keeper === null || facts.view.removedMembers?.includes(keeper)) {
    if (goal !== 'finish') yield `No member keeps ${data}, so only a backup leads back to them.`;
  } else if (goal === 'finish') yield `${keeper} deletes ${data} when it returns.`;
  else yield `${keeper} keeps ${data}.`;
}

function* reindexingLines({ rollback, reindexing }: Upgrade): Generator<string> {
  if (rollback || reindexing === undefined) return;
  const { rebuilt, left, unverified, outdated } = reindexing;
  if (rebuilt > 0) yield `Indexes rebuilt for changed collations and functions: ${rebuilt}.`;
  if (left.length > 0) yield 'Unless you have done so, remove the cause and run these statements:';
  for (const line of left) yield `  ${line}`;
  if (unverified.length > 0) yield `Check that the rows still meet ${unverified.join(', ')}.`;
  if (outdated?.length)
    yield 'Searches may miss rows until you compute these values again (docs/guide/major-upgrade.md):';
  for (const line of outdated ?? []) yield `  ${line}`;
}
