/**
 * Two sites as a small state machine around the real table of roles, and a search of all its interleavings. A crash of
 * tenure-machine or a daemon needs no event of its own, because the search also tries every order that delays them.
 */
import type { Tree } from '../../../src/base/objects.ts';
import { asksForStandbyCluster, isDrill } from '../../../src/core/model/settings.ts';
import { siteTimeline } from '../../../src/core/standby-cluster/promotion.ts';
import { isFollowing, STOPPED_SECTION, withDrill } from '../../../src/machines/sites/link-keys.ts';
import type { Site } from '../../../src/machines/sites/record.ts';
import {
  AUTOMATIC,
  type Claim,
  COMMANDS,
  claimOf,
  isMoveUnfinished,
  offersSecrets,
  type Role,
  rejoin,
  roleOf,
  type Transition,
  take,
  takesOver,
} from '../../../src/machines/sites/roles.ts';

type Name = 'shop' | 'west';
const NAMES = ['shop', 'west'] as const;
const otherOf = (name: Name): Name => (name === 'shop' ? 'west' : 'shop');
const FOLLOWING = { host: 'other' };
/** All clocks stand still, so that only the terms order the promotions. */
const NOW = 0;

interface Cluster {
  readonly config: Tree;
  readonly site: Site;
  readonly paused: boolean;
  /** Its leader runs as a primary. */
  readonly writes: boolean;
  /** Its data have been written to in a drill. */
  readonly hasDrillData: boolean;
  readonly timeline: number;
  readonly reserved: number;
  /** An answer of the other site that tenure-machine has yet to act on, and this site's role before it asked. */
  readonly late: { readonly role: Role; readonly other: Claim } | null;
}

export interface World {
  readonly shop: Cluster;
  readonly west: Cluster;
  /** `mute`: PostgreSQL and the daemons reach each other, but the services do not. */
  readonly link: 'up' | 'cut' | 'mute';
  /** The target of a `switchover-site` that has demoted its source, and still runs. */
  readonly moveTo: Name | null;
  readonly used: readonly number[];
  /** What has happened that may rightly stop shop. */
  readonly history: { readonly order: boolean; readonly edit: boolean; readonly cut: boolean };
  /** How many more commands and faults may come. */
  readonly budget: number;
  readonly broken: string | null;
}

type Step = readonly [name: string, next: World];

const set = (world: World, name: Name, patch: Partial<Cluster>): World => ({
  ...world,
  [name]: { ...world[name], ...patch },
});
const noting = (world: World, what: keyof World['history']): World => ({
  ...world,
  history: { ...world.history, [what]: true },
});
const hasSection = ({ config }: Cluster): boolean => asksForStandbyCluster(config.standby_cluster);

function withSection(world: World, name: Name, section: Tree | null): World {
  const { standby_cluster: _former, ...rest } = world[name].config;
  return set(world, name, { config: section ? { ...rest, standby_cluster: section } : rest });
}

const claimBy = (one: Cluster): Claim => ({ ...claimOf(one), timeline: one.reserved });

function applying(
  world: World,
  name: Name,
  transitions: readonly Transition[],
  other: Claim | null,
): { readonly world: World; readonly transition: Transition | null } {
  const own = world[name];
  const otherWrites = world.link !== 'cut' && world[otherOf(name)].writes;
  const seen = { scope: name, other, otherWrites, ownWrites: own.writes, now: NOW };
  const { state, transition } = take(transitions, own, seen);
  if (transition !== null) taken.add(transition);
  return { world: set(world, name, { config: state.config, site: state.site }), transition };
}

/** Every transition that any search has taken. */
export const taken = new Set<Transition>();

const answerTo = (world: World, name: Name): Claim | null =>
  world.link === 'up' ? claimBy(world[otherOf(name)]) : null;

/** One exchange of tenure-machine. */
function round(world: World, name: Name): World {
  const own = world[name];
  const other = own.late?.other ?? answerTo(world, name);
  if (own.late !== null) {
    const fresh = set(world, name, { late: null });
    return roleOf(own) === own.late.role
      ? applying(fresh, name, Object.values(AUTOMATIC), other).world
      : fresh;
  }
  const next = applying(world, name, Object.values(AUTOMATIC), other).world;
  if (other === null) return next;
  // Each site keeps the rule by itself, whatever the other one does.
  if (offersSecrets(other.role) && other.role !== 'primary')
    return { ...next, broken: `L3: secrets are offered to ${name}` };
  const mayTake = other.role === 'primary' && isFollowing(next[name].config);
  return takesOver(roleOf(next[name]), other) && !mayTake
    ? { ...next, broken: `L3: secrets flow into ${name}` }
    : next;
}

/** As the core chooses it. A site that followed skips ten numbers unless it sees the other one in recovery. */
function promoted(world: World, name: Name, followed: boolean): World {
  const [own, other] = [world[name], world[otherOf(name)]];
  const skipped = followed && (world.link === 'cut' || other.writes) ? 10 : 0;
  const lowest = Math.max(own.reserved, own.timeline + skipped) + 1;
  const { isFirst = name === 'shop', otherTimeline: usedThere = 0 } = own.site;
  const timeline = siteTimeline({ isFirst, usedThere }, lowest);
  const isUsed = world.used.includes(timeline);
  const isBelow = timeline <= usedThere;
  const hasDrillData = roleOf(own) === 'drill';
  return {
    ...set(world, name, { writes: true, timeline, reserved: timeline, hasDrillData }),
    used: [...world.used, timeline].sort((a, b) => a - b),
    ...((isUsed || isBelow) && { broken: `L4: ${name} takes timeline ${timeline}` }),
  };
}

/** The HA loop brings PostgreSQL in line with `/config`. */
function cycle(world: World, name: Name): World {
  const [own, other] = [world[name], world[otherOf(name)]];
  if (hasSection(own) && own.writes) return set(world, name, { writes: false });
  if (own.paused) return world;
  if (!hasSection(own))
    return own.writes ? world : promoted(world, name, own.timeline !== own.reserved);
  const streams = isFollowing(own.config) && world.link !== 'cut' && other.writes;
  return streams ? set(world, name, { timeline: other.timeline, hasDrillData: false }) : world;
}

/** The last step of `switchover-site`. Its interlock makes it atomic; switchover-site.test.ts shows that. */
function endOfMove(world: World, target: Name): World | null {
  const isReady = NAMES.every((one) => {
    const { config, writes, paused } = world[one];
    return isFollowing(config) && !writes && !paused;
  });
  return isReady && world.link !== 'cut' ? withSection(world, target, null) : null;
}

function* automaticSteps(world: World): Generator<Step> {
  for (const name of NAMES) {
    yield [`${name} asks`, round(world, name)];
    yield [`${name} acts`, cycle(world, name)];
    const [own, other] = [world[name], answerTo(world, name)];
    if (other === null || !isMoveUnfinished(claimBy(own), other)) continue;
    for (const target of NAMES) {
      const ended = endOfMove(world, target);
      if (ended !== null) yield [`${name} resumes the move to ${target}`, ended];
    }
  }
  if (world.moveTo === null) return;
  const ended = endOfMove(world, world.moveTo);
  if (ended !== null) yield ['the move promotes', { ...ended, moveTo: null }];
  yield ['the move is killed', { ...world, moveTo: null }];
}

const REJOIN = rejoin(FOLLOWING);
export const ALL_TRANSITIONS = { ...AUTOMATIC, ...COMMANDS, rejoin: REJOIN };

function* commands(world: World, name: Name): Generator<Step> {
  const [own, other] = [world[name], world[otherOf(name)]];
  const ordered = noting(world, 'order');
  for (const [label, transition] of Object.entries({ ...COMMANDS, rejoin: REJOIN })) {
    const isHarmless = name === 'west' && label !== 'promote';
    const from = isHarmless ? world : ordered;
    const done = applying(from, name, [transition], answerTo(world, name));
    if (done.transition !== null) yield [label, done.world];
  }
  if (hasSection(own)) {
    const isDrillAgain = isDrill(own.config);
    yield [
      'drop the section',
      withSection(isDrillAgain ? world : noting(world, 'edit'), name, null),
    ];
  }
  const edited = name === 'shop' ? ordered : world;
  // This is also the first step of promote-cluster --stop-other-site at the other site.
  if (!hasSection(own)) yield ['stop by an edit', withSection(edited, name, STOPPED_SECTION)];
  if (!isFollowing(own.config)) yield ['follow by an edit', withSection(edited, name, FOLLOWING)];
  const canMove = own.writes && !hasSection(own) && isFollowing(other.config) && !other.writes;
  if (canMove && world.link === 'up' && world.moveTo === null)
    yield ['switchover-site', { ...withSection(ordered, name, FOLLOWING), moveTo: otherOf(name) }];
}

function* faults(world: World, name: Name): Generator<Step> {
  const own = world[name];
  const other = answerTo(world, name);
  if (!own.paused) yield ['pause', set(world, name, { paused: true })];
  if (own.writes && !own.paused && !hasSection(own))
    yield ['failover', promoted(world, name, false)];
  if (own.late === null && other !== null)
    yield ['a slow answer', set(world, name, { late: { role: roleOf(own), other } })];
  if (roleOf(own) !== 'drill' || !own.site.drill || !isDrill(own.config)) return;
  yield [
    'the record loses the drill',
    set(world, name, { site: { ...own.site, drill: undefined } }),
  ];
  yield ['/config loses the drill', set(world, name, { config: withDrill(own.config, false) })];
}

function* disturbances(world: World): Generator<Step> {
  if (world.link !== 'up') yield ['mend the link', { ...world, link: 'up' }];
  for (const name of NAMES)
    if (world[name].paused) yield [`resume ${name}`, set(world, name, { paused: false })];
  if (world.budget === 0) return;
  const spent = { ...world, budget: world.budget - 1 };
  if (world.link === 'up') {
    yield ['cut the link', { ...noting(spent, 'cut'), link: 'cut' }];
    yield ['mute the services', { ...spent, link: 'mute' }];
  }
  for (const name of NAMES)
    for (const [label, next] of [...commands(spent, name), ...faults(spent, name)])
      yield [`${name}: ${label}`, next];
}

/** These hold in every state. */
function alwaysBroken({ shop, west, history, broken }: World): string | null {
  const mayStop = history.order || (history.edit && history.cut);
  if (!mayStop && hasSection(shop)) return 'L5: a drill or a mistaken edit has stopped shop';
  const archives = ({ config, site, writes, hasDrillData }: Cluster): boolean =>
    writes && hasDrillData && !isDrill(config) && !site.drill;
  // An operator who promotes a drill's data takes the stanza over on purpose.
  if (!history.order && !history.edit && archives(west)) return 'L5: a drill archives';
  return broken;
}

/** These hold once the sites can talk, and nothing more happens by itself. */
function finallyBroken(world: World): string | null {
  const sites = NAMES.map((name) => world[name]);
  if (world.link !== 'up') return null;
  if (sites.every((one) => one.writes && roleOf(one) !== 'drill')) return 'L1: both sites write';
  if (sites.some(({ paused }) => paused)) return null;
  if (sites.every(({ config }) => isFollowing(config))) return 'L2: a move has not ended';
  if (sites.some((one) => roleOf(one) === 'drill' && !isDrill(one.config)))
    return 'L5: a drill archives';
  return null;
}

export function linkedSites(budget: number): World {
  const cluster = (name: Name): Cluster => {
    const leads = name === 'shop';
    const other = { scope: otherOf(name), machines: [], authorities: [] };
    return {
      config: leads ? {} : { standby_cluster: FOLLOWING },
      site: { other, leads, term: leads ? 1 : 0, otherTerm: leads ? 0 : 1, settings: {} },
      paused: false,
      writes: leads,
      hasDrillData: false,
      timeline: 1,
      reserved: leads ? 1 : 0,
      late: null,
    };
  };
  const history = { order: false, edit: false, cut: false };
  const rest = { link: 'up', moveTo: null, used: [1], history, budget, broken: null } as const;
  const world = { shop: cluster('shop'), west: cluster('west'), ...rest };
  return NAMES.reduce(round, world);
}

function keyOf({ shop, west, link, moveTo, used, history, budget, broken }: World): string {
  const part = ({
    config,
    site,
    paused,
    writes,
    hasDrillData,
    timeline,
    reserved,
    late,
  }: Cluster) =>
    `${JSON.stringify(config)} ${site.leads} ${site.term} ${site.otherTerm} ${site.drill} ${site.otherTimeline} ${paused} ${writes} ${hasDrillData} ${timeline} ${reserved} ${late && JSON.stringify(late)}`;
  return `${part(shop)} ${part(west)} ${link} ${moveTo} ${used} ${history.order} ${history.edit} ${history.cut} ${budget} ${broken}`;
}

/** Transitions that undid each other for ever would raise the terms without end. */
const MOST_TERMS = 20;

/** Breadth first. @returns the number of states, and the shortest way to a broken rule, if there is one */
export function explore(start: World): { states: number; violation: string | null } {
  const ways = new Map<string, readonly [from: string, step: string] | null>([
    [keyOf(start), null],
  ]);
  const queue: (readonly [string, World])[] = [[keyOf(start), start]];
  const wayTo = (key: string): string[] => {
    const way = ways.get(key);
    return way ? [...wayTo(way[0]), way[1]] : [];
  };
  for (const [key, world] of queue) {
    const keyed = (steps: Iterable<Step>) =>
      [...steps].map(([label, next]) => [label, next, next === world ? key : keyOf(next)] as const);
    const own = keyed(automaticSteps(world)).filter(([, , next]) => next !== key);
    const isEndless = NAMES.some((name) => world[name].site.term > MOST_TERMS);
    const broken = isEndless
      ? 'L1: the sites never settle'
      : (alwaysBroken(world) ?? (own.length === 0 ? finallyBroken(world) : null));
    if (broken !== null)
      return { states: ways.size, violation: `${broken}, after: ${wayTo(key).join('; ')}` };
    for (const [label, next, nextKey] of [...own, ...keyed(disturbances(world))]) {
      if (ways.has(nextKey)) continue;
      ways.set(nextKey, [key, label]);
      queue.push([nextKey, next]);
    }
  }
  return { states: ways.size, violation: null };
}
