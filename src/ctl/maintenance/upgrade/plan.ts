/** Plans an upgrade or a rollback from the members' checks, and describes its effects. Pure. */

import { isPaused } from '../../../core/model/cluster.ts';
import { isDrained } from '../../../core/model/drain.ts';
import { ADOPTION_OPEN } from '../../../core/model/in-progress.ts';
import { nameKey, slotName } from '../../../core/model/names.ts';
import { restoreLine } from '../../../core/model/restore.ts';
import { asksForStandbyCluster, synchronousModeOf } from '../../../core/model/settings.ts';
import {
  isOpen,
  type Upgrade,
  type UpgradeRecord,
  upgradeLine,
} from '../../../core/model/upgrade.ts';
import { shell } from '../../../health/remedies.ts';
import { liveMember, whyUnready } from '../../../procedures/members.ts';
import { sizeText } from '../../../protocol/resources.ts';
import type { PlannedOutdated, Replication, UpgradeCheck } from '../../../protocol/upgrade.ts';
import { knownLogicalSlots } from '../../sites/logical-slots.ts';
import { otherSiteNotes } from '../../sites/other-site.ts';
import { byText } from '../member-checks.ts';
import type { Checks, Facts } from './facts.ts';

/** For the estimate of a clone's duration: a gigabit network, or an ordinary disk. */
const CLONE_MB_PER_SECOND = 100;
const CLONE_START_SECONDS = 5;
/** A standby that links copies the catalogs of each database. */
const LINK_SECONDS_PER_DATABASE = 0.5;
/** For the estimate of pg_upgrade's duration, as `npm run bench:tutorial -- --operations` measures it on two slow processors. */
const SECONDS_PER = { database: 0.6, table: 0.006 };
/** The default of `pooler_pause_timeout`, after which clients get errors. */
const LONG_OUTAGE_SECONDS = 30;

export interface Request {
  readonly id: string;
  readonly version: number;
  readonly binDir?: string | undefined;
  readonly abandonLogicalSlots?: boolean | undefined;
}

export interface UpgradePlan {
  /** Null if there are problems. */
  readonly record: UpgradeRecord | null;
  readonly lines: readonly string[];
  readonly problems: readonly string[];
}

type Server = NonNullable<UpgradeCheck['server']>;

export const refusal = (...problems: readonly string[]): UpgradePlan => ({
  record: null,
  lines: [],
  problems,
});

export const configOf = ({ view: { config } }: Facts): Readonly<Record<string, unknown>> =>
  config.kind === 'valid' ? config.values : {};

export function isStrict(facts: Facts): boolean {
  const { synchronous_mode: mode, synchronous_mode_strict: strict } = configOf(facts);
  return synchronousModeOf(mode) !== 'off' && synchronousModeOf(strict) !== 'off';
}

/** The problems that can be found without the members' checks. */
export function* clusterProblems(facts: Facts): Generator<string> {
  const { view, members, leader } = facts;
  if (isOpen(view.upgrade)) yield `the last upgrade has not ended (${upgradeLine(view.upgrade)})`;
  if (isRebuilding(view))
    yield 'the indexes of the last upgrade are still being rebuilt; follow that with tenurectl upgrade --finish';
  const restore = restoreLine(view.restore);
  if (restore !== null) yield `a restore in place is open (${restore})`;
  if (view.adoption === 'open') yield ADOPTION_OPEN;
  if (isPaused(view)) yield 'the cluster is paused';
  if (asksForStandbyCluster(configOf(facts).standby_cluster))
    yield `this is a standby cluster; upgrade its primary site, and ${view.otherSite ? 'run tenurectl rejoin-site here' : 'create this one again'}`;
  if (leader === null) yield 'the cluster has no leader';
  if (view.failover?.leader || view.failover?.candidate)
    yield 'a switchover or failover is pending';
  for (const { name, pendingRestart } of members) {
    const why = whyUnready(facts, name);
    if (why !== null) yield why;
    if (pendingRestart) yield `${name} has a pending restart; run tenurectl restart --rolling`;
  }
  for (const { name } of view.drained ?? []) yield `${name} is drained`;
  // An absent member would keep the old data, and could not join afterwards.
  const known = [
    ...members.map(({ name }) => name),
    ...(view.removedMembers ?? []),
    ...(view.drained ?? []).map(({ name }) => name),
  ];
  for (const slot of view.status.retainSlots)
    if (!known.some((name) => slotName(name) === slot))
      yield `the member of the slot ${slot} is absent; start it, remove it, or wait until member_slots_ttl has passed`;
}

/** The next upgrade would replace the record that says which indexes are outdated. */
function isRebuilding({ upgrade, initialize }: Facts['view']): boolean {
  if (upgrade?.phase !== 'finished' || upgrade.rollback || upgrade.statistics !== undefined)
    return false;
  return initialize.kind === 'initialized' && initialize.systemIdentifier === upgrade.target.system;
}

const memberProblems = (checks: Checks): string[] => byText(checks, ({ problems }) => problems);

export function planUpgrade(facts: Facts, checks: Checks, request: Request): UpgradePlan {
  const { view, members, leader } = facts;
  const serverOf = (name = ''): Server | null => checks.get(name)?.server ?? null;
  const primary = serverOf(leader?.name);
  const others = members.filter((member) => member !== leader);
  const rank = ({ name, tags }: Facts['members'][number]): number =>
    (tags.nofailover ? 8 : 0) +
    (tags.replicatefrom || tags.nostream ? 4 : 0) +
    (serverOf(name)?.obstacleToKeeping ? 2 : 0);
  const keeper = others.toSorted((a, b) => rank(a) - rank(b))[0]?.name ?? null;
  const obstacle = serverOf(keeper ?? '')?.obstacleToKeeping ?? null;
  const whyCloned = (name: string): string | null =>
    primary?.obstacleToLinking ?? serverOf(name)?.obstacleToLinking ?? null;
  const rest = others.map(({ name }) => name).filter((name) => name !== keeper);
  const links = rest.filter((name) => whyCloned(name) === null);
  const unlinked = rest.filter((name) => !links.includes(name));
  const standbys = [...links, ...unlinked, ...(keeper === null ? [] : [keeper])];
  const cloned = standbys.slice(links.length, obstacle === null ? undefined : -1);
  const reports = [...checks.values()].flatMap(({ server }) => server ?? []);
  const replication = planReplication(reports, primary, request);
  const problems = [
    ...clusterProblems(facts),
    ...memberProblems(checks),
    ...replication.problems,
    ...(isStrict(facts) && obstacle !== null && rest.length === 0
      ? [
          `in strict mode no commit would succeed until --finish: ${keeper} cannot be cloned while it keeps the old data, because ${obstacle}`,
        ]
      : []),
  ];
  if (
    problems.length > 0 ||
    leader === null ||
    primary === null ||
    view.initialize.kind !== 'initialized'
  )
    return refusal(...(problems.length > 0 ? problems : ['the cluster is not initialized']));
  const record = {
    id: request.id,
    phase: 'requested',
    rollback: false,
    former: { version: primary.version, system: view.initialize.systemIdentifier },
    target: { version: request.version, system: '' },
    binDir: request.binDir,
    ...(replication.keepsSlots && { keepsSlots: true }),
    source: leader.name,
    keeper,
    keeperWaits: obstacle !== null,
    standbys,
    ...(links.length > 0 && { links }),
    ready: [],
  } as const;
  const lines = [
    ...steps(record, primary, cloned),
    ...outageLines(primary),
    ...collationLines(primary),
    ...outdatedLines(primary, request.version),
    ...consequences(facts, record, primary, cloned, obstacle),
    ...unlinked.map((name) => `${name} cannot use hard links, because ${whyCloned(name)}.`),
    ...[...replication.notes, ...remarks(facts, primary, reports)].map((text) => `Note: ${text}.`),
  ];
  return { record, lines, problems: [] };
}

const lostSlot = (name: string): string =>
  `the logical slot ${name} cannot be kept, so you have to create it again and resynchronize its consumer`;

const unreadSlot = (name: string): string =>
  `the logical slot ${name} has changes left, and no consumer is connected; start the consumer, drop the slot, or give up all slots with --abandon-logical-slots`;

/** Standbys have slots and readers of their own. */
function namesIn(reports: readonly Replication[], kind: keyof Replication): string[] {
  return [...new Set(reports.flatMap((one) => one[kind]))];
}

function* lostReaders(
  { members, view }: Facts,
  reports: readonly Replication[],
  what: string,
): Generator<string> {
  yield* otherSiteNotes(view, what);
  for (const reader of namesIn(reports, 'readers'))
    if (!members.some(({ name }) => nameKey(name) === nameKey(reader)))
      yield `the replication client "${reader}" is not a member, and cannot follow the ${what}`;
  const names = [...members.map(({ name }) => name), ...(view.removedMembers ?? [])];
  const memberSlots = [...names.map(slotName), ...view.status.retainSlots];
  for (const slot of namesIn(reports, 'idlePhysicalSlots'))
    if (!memberSlots.includes(slot) && !namesIn(reports, 'readers').map(slotName).includes(slot))
      yield `the reader of the physical slot ${slot} cannot follow the ${what}`;
}

function planReplication(
  reports: readonly Replication[],
  primary: Server | null,
  { abandonLogicalSlots: abandons }: Request,
): { readonly keepsSlots: boolean; readonly notes: string[]; readonly problems: string[] } {
  // Without the primary's report there is another problem, and it is unknown what could be kept.
  if (primary === null) return { keepsSlots: false, notes: [], problems: [] };
  const { carried } = primary;
  const keepsSlots = carried !== undefined && !abandons;
  const kept = keepsSlots ? primary.logicalSlots : [];
  const lost = [
    ...namesIn(reports, 'logicalSlots')
      .filter((name) => !kept.includes(name))
      .map(lostSlot),
    ...(carried ? [] : namesIn(reports, 'subscriptions')).map(
      (name) =>
        `the subscription ${name} may lose its position, and has to be checked and enabled afterwards`,
    ),
  ];
  const accept = `to accept that, add --abandon-logical-slots${kept.length > 0 ? ', which gives up all slots' : ''}`;
  const problems = [
    ...lost.map((text) => `${text}; ${accept}`),
    ...(carried?.unread ?? []).map(unreadSlot),
  ];
  return {
    keepsSlots,
    notes: [...lost, ...carriedNotes(primary, kept)],
    problems: abandons ? [] : problems,
  };
}

function* carriedNotes(
  { carried, subscriptions }: Server,
  kept: readonly string[],
): Generator<string> {
  if (carried === undefined) return;
  for (const name of kept)
    yield `the logical slot ${name} is carried over; if its consumer has not confirmed every change when the primary stops, the upgrade is undone`;
  for (const name of subscriptions) yield `the subscription ${name} continues from its position`;
  if (carried.allowedPlugins !== null)
    yield `the new version refuses the plugin of a slot until you run ${shell('tenurectl', 'edit-config', '-p', `output_plugin_libraries=${carried.allowedPlugins}`)} after the upgrade`;
}

function steps(
  { source, former, target, links }: UpgradeRecord,
  primary: Server,
  cloned: readonly string[],
): string[] {
  const clients = primary.poolers
    ? 'The poolers hold the clients meanwhile.'
    : 'Clients are disconnected meanwhile.';
  const list = [
    `Stop ${source}, run pg_upgrade --link, and start it on PostgreSQL ${target.version}. ${clients}`,
    ...(links === undefined
      ? []
      : [
          `Upgrade ${links.join(', then ')} by hard links. A standby that has not replayed all WAL of ${source} is cloned instead.`,
        ]),
    ...(cloned.length > 0
      ? [
          `Clone ${cloned.join(', then ')} (${sizeText(primary.bytes)}). A standby serves no reads until it is cloned.`,
        ]
      : []),
    'Rebuild the statistics in stages.',
    ...([...primary.collations, ...primary.outdated].some(({ indexes }) => indexes.length > 0)
      ? [
          'Rebuild the indexes named below. Clients are refused until the unique ones are rebuilt, and queries do without the others, unless tenure.use_outdated_indexes is on.',
        ]
      : []),
    ...(primary.backups ? ['Upgrade the stanza, and take a full backup.'] : []),
  ];
  return [
    `Upgrade from PostgreSQL ${former.version} to ${target.version}; all checks have passed:`,
    ...list.map((text, index) => `  ${index + 1}. ${text}`),
    'The daemons carry this out, and go on if the command is interrupted.',
  ];
}

function* collationLines({ collations }: Server): Generator<string> {
  for (const change of collations) {
    const { database, name, recorded, target } = change;
    const what = name === null ? 'the default collation' : `the collation ${name}`;
    yield `In the database ${database}, ${what} changes from version ${recorded} to ${target}.`;
    yield* dependentLines(change);
  }
}

function* outdatedLines({ outdated }: Server, version: number): Generator<string> {
  for (const found of outdated) {
    yield `In the database ${found.database}, text search or other text functions can give other results on PostgreSQL ${version}.`;
    yield* dependentLines(found);
    if (found.values.length > 0) yield `  Compute again afterwards: ${found.values.join(', ')}`;
  }
}

function* dependentLines(change: Omit<PlannedOutdated, 'values'>): Generator<string> {
  const { indexes, conditions } = change;
  if (indexes.length > 0) yield `  Indexes (${sizeText(change.bytes)}): ${indexes.join(', ')}`;
  if (conditions.length > 0) yield `  The rows must still meet ${conditions.join(', ')}`;
}

const estimate = (seconds: number): string =>
  seconds < 120 ? `${Math.ceil(seconds)} s` : `${Math.ceil(seconds / 60)} min`;

export function* outageLines({
  schema: { databases, tables },
}: Pick<Server, 'schema'>): Generator<string> {
  const seconds = databases * SECONDS_PER.database + tables * SECONDS_PER.table;
  if (seconds > LONG_OUTAGE_SECONDS)
    yield `Writes may stop for about ${estimate(seconds)}, because pg_upgrade recreates ${tables} tables in ${databases} databases.`;
}

function* consequences(
  facts: Facts,
  { keeper, former, links }: UpgradeRecord,
  primary: Server,
  cloned: readonly string[],
  obstacle: string | null,
): Generator<string> {
  if (keeper === null) {
    yield 'Without a standby there is no rollback: only a backup leads back to the old version.';
    return;
  }
  const seconds = CLONE_START_SECONDS + Math.ceil(primary.bytes / 1024 ** 2 / CLONE_MB_PER_SECOND);
  const linking = CLONE_START_SECONDS + primary.schema.databases * LINK_SECONDS_PER_DATABASE;
  const duration = links
    ? `until ${links[0]} is linked: about ${estimate(linking)}`
    : cloned.length > 0
      ? `until ${cloned[0]} is cloned: about ${estimate(seconds)} at ${CLONE_MB_PER_SECOND} MB/s`
      : 'until --finish';
  yield `The cluster will have one copy of new commits ${duration}.`;
  yield isStrict(facts)
    ? 'In strict mode, commits wait for all that time.'
    : 'Commits do not wait for a standby during that time, and no failover is possible.';
  yield `${keeper} keeps the data of PostgreSQL ${former.version} for --rollback, until --finish.`;
  yield* unfitLeader(facts, keeper);
  if (obstacle !== null) yield `${keeper} is cloned only after --finish, because ${obstacle}.`;
}

/** A standby for reports keeps the old data only if no other standby can. */
function* unfitLeader({ members }: Facts, keeper: string): Generator<string> {
  if (members.some(({ name, tags }) => name === keeper && tags.nofailover))
    yield `A rollback makes ${keeper} the primary despite its tag nofailover. Switch over once another member is cloned.`;
}

function* remarks(
  facts: Facts,
  { outdatedExtensions }: Server,
  reports: readonly Replication[],
): Generator<string> {
  const { view } = facts;
  if (view.upgrade?.phase === 'failed') yield `the last attempt failed: ${view.upgrade.error}`;
  yield* lostReaders(facts, reports, 'upgrade');
  for (const extensions of outdatedExtensions)
    yield `run ALTER EXTENSION ... UPDATE afterwards for ${extensions}`;
}

/** A rollback on whose data nothing has run yet can be reversed in the same way. */
export function isReversible(upgrade: Upgrade | undefined): upgrade is Upgrade {
  return isOpen(upgrade) && upgrade.rollback && upgrade.ready.length === 0;
}

/** Returns to the data that the keeper has. @param checks of the members that answer */
export function planRollback(facts: Facts, checks: Checks): UpgradePlan {
  const { view, members } = facts;
  const { upgrade } = view;
  const why = whyNoRollback(upgrade);
  if (why !== null || upgrade?.keeper == null) return refusal(why ?? '');
  const { keeper: source, former, target, switchedAt } = upgrade;
  const problems = [
    // A paused primary is not fenced when it loses the leader key.
    ...(isPaused(view) ? ['the cluster is paused'] : []),
    ...(asksForStandbyCluster(configOf(facts).standby_cluster)
      ? ['this is a standby cluster; make it the primary site again first']
      : []),
    // A drained leader could not take the leader key again after a restart.
    ...(isDrained(view, source) ? [`${source} is drained; run tenurectl undrain --now first`] : []),
    ...memberProblems(checks),
    ...(checks.get(source)?.kept === former.system
      ? []
      : [
          checks.has(source)
            ? `${source} does not have the data of PostgreSQL ${former.version}`
            : `${source} has the data of PostgreSQL ${former.version}, but ${view.removedMembers?.includes(source) ? 'was removed from the cluster' : 'does not answer'}`,
        ]),
  ];
  if (problems.length > 0) return refusal(...problems);
  const last = view.leader?.name ?? view.elected?.name ?? upgrade.source;
  const hasData = (name: string): boolean =>
    checks.has(name) &&
    upgrade.ready.includes(name) &&
    liveMember(facts, name)?.live.state !== 'creating replica';
  const keeper = upgrade.rollback
    ? upgrade.source
    : ([last, ...upgrade.ready].find(hasData) ?? last);
  const everyone = new Set([
    ...upgrade.standbys,
    upgrade.source,
    ...members.map(({ name }) => name),
    keeper,
  ]);
  const standbys = [...everyone]
    .filter((name) => name !== source)
    .toSorted((a, b) => Number(a === keeper) - Number(b === keeper));
  const record = {
    id: upgrade.id,
    phase: 'stopping',
    rollback: !upgrade.rollback,
    former: target,
    target: former,
    source,
    keeper,
    standbys,
    ready: [],
    timeline: upgrade.timeline,
  } as const;
  const lines = [
    upgrade.rollback
      ? `This reverses the rollback, which has not completed. Transactions that ${source} had not received before it will be lost, and so will any that ${keeper} has committed since.`
      : `Every transaction committed since the upgrade (${switchedAt}) will be lost.`,
    'Unlogged tables will be empty, because a standby has none of their rows.',
    `All members stop, and ${source} becomes the primary on PostgreSQL ${former.version}, with the data that it has kept.`,
    ...unfitLeader(facts, source),
    `Then ${standbys.join(', ')} will be cloned from it.${isStrict(facts) ? ' In strict mode, commits wait for the first clone.' : ''}`,
    `${keeper} keeps the data of PostgreSQL ${target.version} until --finish.`,
    ...(upgrade.rollback || keeper === last
      ? []
      : [
          `The last primary, ${last}, keeps nothing, so transactions that ${keeper} has not received cannot be rescued.`,
        ]),
    ...(upgrade.rollback
      ? []
      : [...rollbackRemarks(facts, checks)].map((text) => `Note: ${text}.`)),
  ];
  return { record, lines, problems: [] };
}

function* rollbackRemarks(facts: Facts, checks: Checks): Generator<string> {
  const { view } = facts;
  const reports = [...checks.values()].flatMap(({ replication }) => replication ?? []);
  for (const name of new Set([...knownLogicalSlots(view), ...namesIn(reports, 'logicalSlots')]))
    yield lostSlot(name);
  for (const name of namesIn(reports, 'subscriptions'))
    yield `the subscription ${name} will be disabled, because its publisher does not resend what it has sent since the upgrade`;
  yield* lostReaders(facts, reports, 'rollback');
  if (checks.get(view.leader?.name ?? '')?.replication === undefined)
    yield 'no primary has listed its slots, subscriptions and replication clients; all of them lose their positions';
}

export function whyNoRollback(upgrade: Upgrade | undefined): string | null {
  if (!isOpen(upgrade))
    return 'there is no upgrade to roll back; after --finish, only a backup leads back';
  if (upgrade.phase !== 'switched' && !isReversible(upgrade))
    return 'the upgrade has not been committed yet; if it fails, it is undone without a rollback';
  return upgrade.keeper === null ? 'no standby has kept the old data' : null;
}

export function planFinish(facts: Facts): UpgradePlan {
  const { upgrade } = facts.view;
  if (!isOpen(upgrade)) return refusal('there is no upgrade to finish');
  const { phase, source, keeper, ready, former, rollback } = upgrade;
  if (phase !== 'switched' || !ready.includes(source))
    return refusal(
      `the ${rollback ? 'rollback' : 'upgrade'} is still in progress; tenurectl why shows what ${source} waits for`,
    );
  // The kept data may be all that is left.
  const why =
    facts.leader === null ? 'the cluster has no leader' : whyUnready(facts, facts.leader.name);
  if (why !== null)
    return refusal(
      `${why}, so the kept data may be all that is left. Finish when a primary runs${rollback || keeper === null ? '' : ', or return to those data with --rollback'}`,
    );
  const lines =
    keeper === null || facts.view.removedMembers?.includes(keeper)
      ? []
      : [
          `${keeper} deletes the data of PostgreSQL ${former.version}.${rollback ? '' : ' A rollback is no longer possible then.'}`,
        ];
  return { record: { ...upgrade, phase: 'finished' }, lines, problems: [] };
}
