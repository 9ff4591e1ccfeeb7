/** Plans the stages of a restore in place from the members' checks, and describes what each will lose. Pure. */
import { mayLead } from '../../../core/election/candidacy.ts';
import { isPaused } from '../../../core/model/cluster.ts';
import { ADOPTION_OPEN } from '../../../core/model/in-progress.ts';
import { nameKey, SITE_SLOT, slotName } from '../../../core/model/names.ts';
import { isHeldBack } from '../../../core/model/replay-obstacle.ts';
import {
  commandFor,
  isConfirmed,
  openSwitch,
  pendingRequest,
  RESTORE_COMMAND,
  type RestorePoint,
  type RestoreRequest,
  type RestoreSwitch,
} from '../../../core/model/restore.ts';
import { keepersWithoutLeader } from '../../../core/model/restore-keepers.ts';
import { asksForStandbyCluster } from '../../../core/model/settings.ts';
import { upgradeLine } from '../../../core/model/upgrade.ts';
import { isSynchronous } from '../../../core/sync/eligibility.ts';
import {
  isStreaming,
  type LiveMember,
  liveMember,
  whyUnready,
} from '../../../procedures/members.ts';
import type { RestoreCheck } from '../../../protocol/restore.ts';
import { knownLogicalSlots } from '../../sites/logical-slots.ts';
import { otherSiteNotes } from '../../sites/other-site.ts';
import { byText } from '../member-checks.ts';
import type { Facts } from '../upgrade/facts.ts';
import { configOf, isStrict } from '../upgrade/plan.ts';

export type Checks = ReadonlyMap<string, RestoreCheck>;

export interface RestorePlan {
  /** The request to write. */
  readonly request?: RestoreRequest;
  readonly lines: readonly string[];
  readonly problems: readonly string[];
}

export const refusal = (...problems: readonly string[]): RestorePlan => ({ lines: [], problems });

/** The problems that can be found without the members' checks. */
export function* clusterProblems(facts: Facts): Generator<string> {
  const { view, leader } = facts;
  const [upgrade, last] = [upgradeLine(view.upgrade), openSwitch(view.restore)];
  const request = pendingRequest(view.restore);
  if (request !== undefined && isConfirmed(request))
    yield `the cluster is switching to other data; follow that with ${commandFor(request)}`;
  if (last !== undefined)
    yield `the ${last.point ? 'restore' : 'rollback'} of ${last.at} is still open; end it with ${RESTORE_COMMAND} --finish`;
  if (upgrade !== null) yield `a major upgrade is open (${upgrade})`;
  yield* modeProblems(facts);
  if (leader === null) yield 'the cluster has no leader; tenurectl why names the way out';
  else if (leader.error !== null) yield `${leader.name} does not answer (${leader.error})`;
}

function* modeProblems(facts: Facts): Generator<string> {
  if (facts.view.adoption === 'open') yield ADOPTION_OPEN;
  // A paused primary is not fenced, and a paused source would not start.
  if (isPaused(facts.view)) yield 'the cluster is paused; run tenurectl resume';
  if (asksForStandbyCluster(configOf(facts).standby_cluster))
    yield 'this is a standby cluster; restore its primary site';
}

function whyNotSource(facts: Facts, name: string): string | null {
  const member = liveMember(facts, name);
  if (member === null) return `${name} is not a running member`;
  if (member.error !== null) return `${name} does not answer (${member.error})`;
  if (member.tags.raw.drained === true) return `${name} is drained; run tenurectl undrain --now`;
  return member === facts.leader || mayLead(member) ? null : `${name} may not be promoted`;
}

/**
 * The members that could restore the copy, the best one first. The primary is chosen only if no standby can be
 * promoted.
 */
function candidates(facts: Facts): string[] {
  const { view, members, leader } = facts;
  // Load on a synchronous standby would slow down commits.
  const load = ({ name }: LiveMember): number => Number(isSynchronous(name, view));
  const standbys = members
    .filter((member) => member !== leader && member.live.state === 'running')
    .filter(({ name }) => whyNotSource(facts, name) === null)
    .toSorted((a, b) => b.tags.failoverPriority - a.tags.failoverPriority || load(a) - load(b));
  return standbys.length > 0 ? standbys.map(({ name }) => name) : [leader?.name ?? ''];
}

export interface Wanted {
  readonly id: string;
  readonly point: RestorePoint;
  readonly member?: string | undefined;
  /** Also describe the switch, which otherwise has a plan of its own. */
  readonly dryRun?: boolean | undefined;
  readonly clone?: boolean | undefined;
}

export function planPreview(facts: Facts, checks: Checks, wanted: Wanted): RestorePlan {
  const { id, point, member } = wanted;
  const { initialize, restore } = facts.view;
  const names = member === undefined ? candidates(facts) : [member];
  const source = names.find((name) => checks.get(name)?.backup) ?? names[0] ?? '';
  const backup = checks.get(source)?.backup;
  const asked = backup ? [] : [...checks].filter(([name]) => names.includes(name));
  const problems = [
    ...switchProblems(facts, checks, source),
    ...byText(asked, ({ obstacle }) => (obstacle === undefined ? [] : [obstacle])),
  ];
  if (problems.length > 0) return refusal(...problems);
  if (backup === undefined || initialize.kind !== 'initialized')
    return refusal('the cluster is not initialized');
  const system = initialize.systemIdentifier;
  const request = { id, system, point, source, phase: 'restoring' } as const;
  const replaced = pendingRequest(restore)?.point;
  const lines = [
    `${source} restores backup ${backup.label} (${Math.ceil(backup.bytes / 1024 ** 2)} MB) to ${point.text}, beside its own data.`,
    'The cluster keeps serving, and stays unchanged until you confirm the switch.',
    ...(replaced ? [`This replaces the preview of ${replaced.text}.`] : []),
    ...byText(checks, ({ warnings = [] }) => warnings).map((text) => `Warning: ${text}.`),
    ...(wanted.dryRun ? planSwitch(facts, checks, request, wanted.clone).lines : []),
  ];
  return { request, lines, problems };
}

function* switchProblems(facts: Facts, checks: Checks, source: string): Generator<string> {
  yield* byText(checks, ({ problems }) => problems);
  const why = whyNotSource(facts, source);
  if (why !== null) yield why;
  const keeper = facts.leader?.name ?? source;
  const obstacle = keeper === source ? null : checks.get(keeper)?.server?.obstacleToKeeping;
  if (obstacle && isStrict(facts) && checks.size <= 2)
    yield `in strict mode no commit would succeed until --finish: ${keeper} cannot be cloned while it keeps the abandoned data, because ${obstacle}`;
}

/** @param clone the operator wants no rewind */
export function planSwitch(
  facts: Facts,
  checks: Checks,
  request: RestoreRequest,
  clone = false,
): RestorePlan {
  const { source, lastTransaction, warnings = [] } = request;
  // The archive goes on growing after the copy is made, so the plan names the last restored transaction instead of "the
  // end".
  const isEnd = request.point?.target.kind === 'end';
  const point =
    request.point && isEnd && lastTransaction
      ? { ...request.point, text: lastTransaction }
      : request.point;
  const lastKept = isEnd && !lastTransaction ? 'the last one in the preview' : point?.text;
  const keepers = keepersOf(facts);
  const obstacle = checks.get(source)?.obstacle;
  if (obstacle !== undefined)
    return refusal(`${source} does not have the restored data: ${obstacle}`);
  const standbys = [...checks].filter(([name]) => !clone && ![source, ...keepers].includes(name));
  const rewinds = standbys.filter(([, { whyCloned }]) => whyCloned === null).map(([name]) => name);
  const lines = [
    `Every transaction committed after ${lastKept} will be lost, up to the moment of the switch.`,
    ...consequences(facts, checks, source, 'for --rollback, until --finish', rewinds),
    ...standbys.flatMap(([name, { whyCloned }]) => {
      if (request.phase === 'restoring')
        return `Note: once the copy is made, the plan says whether ${name} is rewound instead.`;
      return whyCloned ? `Note: ${name} is not rewound, because ${whyCloned}.` : [];
    }),
    ...subscriptionLines(checks, request),
    ...warnings.map(warningLine),
  ];
  return {
    request: { ...request, point, keepers, rewinds, phase: 'confirmed', error: undefined },
    lines,
    problems: [...clusterProblems(facts), ...switchProblems(facts, checks, source)],
  };
}

export const warningLine = (text: string): string => `Warning: ${text.replace(/\.$/, '')}.`;

/** Until the copy is made, its subscriptions are unknown, and the plan assumes that they are the present ones. */
function* subscriptionLines(checks: Checks, { subscriptions }: RestoreRequest): Generator<string> {
  const present = namesIn(checks, 'subscriptions');
  const restored = subscriptions ?? present;
  for (const name of restored)
    yield `Note: the subscription ${name} will be disabled, because its publisher does not resend the lost changes.`;
  for (const name of present.filter((one) => !restored.includes(one)))
    yield `Note: the subscription ${name} is missing or disabled in the restored data, and its slot stays on the publisher.`;
}

function keepersOf({ leader, view }: Facts): string[] {
  return leader?.error === null ? [leader.name] : keepersWithoutLeader(view);
}

export function planRollback(
  facts: Facts,
  checks: Checks,
  { keepers: [source = ''], system, at }: RestoreSwitch,
  id: string,
): RestorePlan {
  const obstacle = checks.get(source)?.obstacle;
  const problems = [
    ...modeProblems(facts),
    ...(checks.has(source)
      ? switchProblems(facts, checks, source)
      : [
          `${source} keeps the abandoned data, but does not answer; start it. If it is lost, restore to a time just before ${at}: in place after --finish or, without a primary, into a new cluster (docs/recovery/new-cluster.md)`,
        ]),
    ...(obstacle === undefined ? [] : [`${source} does not have the abandoned data: ${obstacle}`]),
  ];
  const lines = [
    `Every transaction committed since the restore (${at}) will be lost, and those that the restore undid come back.`,
    ...consequences(facts, checks, source, 'until --finish'),
    ...namesIn(checks, 'subscriptions').map(
      (name) => `Note: the subscription ${name} will lack what it has received since the restore.`,
    ),
  ];
  const keepers = keepersOf(facts);
  return {
    request: { id, system, point: null, source, keepers, phase: 'confirmed' },
    lines,
    problems,
  };
}

function namesIn(
  checks: Checks,
  kind: 'logicalSlots' | 'physicalSlots' | 'subscriptions' | 'readers',
): string[] {
  return [...new Set([...checks.values()].flatMap(({ server }) => server?.[kind] ?? []))];
}

function* consequences(
  facts: Facts,
  checks: Checks,
  source: string,
  until: string,
  rewinds: readonly string[] = [],
): Generator<string> {
  const keepers = keepersOf(facts);
  const server = checks.get(facts.leader?.name ?? '')?.server;
  const others = [...checks.keys()].filter((name) => ![source, ...rewinds].includes(name)).sort();
  const clients = server?.poolers ? 'PgBouncer holds its clients' : 'clients are disconnected';
  yield `Unlogged tables will be empty. ${whatStays(facts, checks, source)}`;
  yield `${source} becomes the primary. Writes stop for a few seconds, and ${clients}.`;
  if (rewinds.length > 0)
    yield `${rewinds.toSorted().join(', ')} will be rewound to it, or cloned if that fails.`;
  if (others.length > 0)
    yield `${others.join(', ')} will be cloned from it. Until the first standby streams, ${isStrict(facts) ? 'commits wait, because synchronous_mode_strict is on' : 'new commits have one copy and no failover is possible'}.`;
  yield `${keepers.join(', ') || 'No member'} ${keepers.length > 1 ? 'keep' : 'keeps'} the abandoned data ${until}.`;
  for (const name of keepers) {
    const obstacle = checks.get(name)?.server?.obstacleToKeeping;
    if (obstacle && name !== source)
      yield `${name} is cloned only after --finish, because ${obstacle}.`;
  }
  for (const text of [...remarks(facts, checks), ...otherSiteNotes(facts.view, 'restore')])
    yield `Note: ${text}.`;
}

/** The source copies the present passwords from its own running server, so they are current only if that server is. */
function whatStays(facts: Facts, checks: Checks, source: string): string {
  const member = liveMember(facts, source);
  const follows =
    member !== null && isStreaming(facts, member) && !isHeldBack(member.tenure?.replay);
  if (checks.get(source)?.server !== undefined && (follows || member === facts.leader))
    return 'Settings, tokens and the passwords of roles stay as they are now.';
  return `Settings and tokens stay as they are now. Roles may get former passwords back, because PostgreSQL on ${source} is not up to date.`;
}

function* remarks({ view, members }: Facts, checks: Checks): Generator<string> {
  const names = [...members, ...(view.drained ?? [])].map(({ name }) => name);
  const memberSlots = [...names, ...(view.removedMembers ?? [])].map(slotName);
  const absent = view.status.retainSlots.filter((slot) => !memberSlots.includes(slot));
  for (const name of new Set([...names.filter((one) => !checks.has(one)), ...absent]))
    yield `${name} is absent; it cannot be elected with its present data, and is cloned when it returns`;
  for (const name of new Set([...knownLogicalSlots(view), ...namesIn(checks, 'logicalSlots')]))
    yield `the consumer of the logical slot ${name} must start again with a new copy of the data`;
  for (const name of namesIn(checks, 'physicalSlots'))
    if (![...memberSlots, ...absent, SITE_SLOT].includes(name))
      yield `the standby cluster or other reader on the slot ${name} must start again with a new clone`;
  for (const reader of namesIn(checks, 'readers'))
    if (!names.some((name) => nameKey(name) === nameKey(reader)))
      yield `the standby cluster or other reader "${reader}" must start again with a new clone`;
  if (checks.get(view.leader?.name ?? '')?.server === undefined)
    yield 'no primary has listed its slots and readers; every logical consumer and standby cluster must start again';
  if (view.failover !== null) yield 'the pending switchover is cancelled';
}

export const NO_KEEPER = 'No member has the abandoned data any more.';

export function remainingKeepers({ view }: Facts, { keepers }: RestoreSwitch): string[] {
  return keepers.filter((name) => !view.removedMembers?.includes(name));
}

export function planFinish(facts: Facts, last: RestoreSwitch): RestorePlan {
  const { view, leader } = facts;
  const unfinished = pendingRequest(view.restore) ?? (last.served ? undefined : last);
  if (unfinished !== undefined)
    return refusal(`the switch is still in progress; follow it with ${commandFor(unfinished)}`);
  const why = leader === null ? 'the cluster has no leader' : whyUnready(facts, leader.name);
  if (why !== null)
    return refusal(
      `${why}, so the kept data may be all that is left. Finish when a primary runs${last.point ? ', or return to those data with --rollback' : ''}`,
    );
  const keepers = remainingKeepers(facts, last);
  const lines = [
    keepers.length > 0
      ? `The abandoned data on ${keepers.join(', ')} will be deleted.${last.point ? ' A rollback is no longer possible then.' : ''}`
      : NO_KEEPER,
    'What the repository has of them stays restorable until retention removes it.',
  ];
  return { lines, problems: [] };
}
