/**
 * Tags of members: which a schedule gives them, and changes while they run. The first two
 * members may always lead, and disks are kept where others may not: with nobody left but members that never lead
 * there is no leader, and that is right.
 */
import type { Config } from '../../src/config/index.ts';
import { Random } from './random.ts';
import type { Fault, Schedule } from './schedule.ts';

/** As in the local configuration. */
export type MemberTags = Pick<
  Config['tags'],
  'nofailover' | 'failover_priority' | 'replicatefrom' | 'clonefrom' | 'nosync' | 'nostream'
> & { readonly zone?: unknown };

export type TagsOfAll = Readonly<Record<string, MemberTags>>;

/** Members that may lead whatever happens. */
const HEIRS = 2;

/** It may not become the leader. One that runs as a primary keeps its place. */
export function neverLeads({ tags }: { readonly tags: MemberTags }): boolean {
  return tags.nofailover ?? (tags.failover_priority ?? 1) <= 0;
}

/** There is a member that cannot take over, at least for a while. */
export function barsAnybody(tags: TagsOfAll, faults: readonly Fault[]): boolean {
  const all = [...Object.values(tags), ...faults.flatMap((fault) => fault.tags ?? [])];
  return all.some((one) => neverLeads({ tags: one }) || one.nostream === true);
}

/** What the members begin with, by a stream of its own. */
export function drawTags(seed: string, names: readonly string[]): TagsOfAll {
  const chance = new Random(`tags ${seed}`);
  const still = drawStill(seed, names);
  return Object.fromEntries(names.map((name) => [name, tagsOf(chance, name, names, still)]));
}

/**
 * Says what each change is to: who is hit by it, and its tags from then on. Where the mode is `synchronous` it bars
 * nobody: a leader that is barred while it leads may be the only one whom `/sync` lets lead again.
 */
export function withTags(
  seed: string,
  names: readonly string[],
  faults: readonly Fault[],
  synchronous: boolean,
): readonly Fault[] {
  const chance = new Random(`changed tags ${seed}`);
  const still = drawStill(seed, names);
  return faults.map((fault) => {
    if (fault.kind !== 'tags changed') return fault;
    const who = chance.pick(names);
    const { nofailover, failover_priority, ...others } = tagsOf(chance, who, names, still);
    const tags = { ...others, ...(!synchronous && { nofailover, failover_priority }) };
    return { ...fault, who, tags };
  });
}

/** Puts the members into two or three zones, which they keep when other tags change. */
export function withZones(schedule: Schedule): Schedule {
  const chance = new Random(`zones ${schedule.seed}`);
  const tags: TagsOfAll = Object.fromEntries(
    Array.from({ length: schedule.nodes }, (_, index) => {
      const name = `n${index + 1}`;
      const zone = ['a', 'b'][index] ?? chance.pick(['a', 'a', 'b', 'c']);
      return [name, { ...schedule.tags?.[name], zone }];
    }),
  );
  const faults = schedule.faults.map((fault) =>
    fault.tags ? { ...fault, tags: { ...fault.tags, zone: tags[fault.who]?.zone } } : fault,
  );
  return { ...schedule, tags, faults };
}

/** One that streams from nobody: here it has no archive either, and whoever were to stream from it got nothing new. */
function drawStill(seed: string, names: readonly string[]): string | null {
  const chance = new Random(`nostream ${seed}`);
  return names.length > HEIRS && chance.chance(0.15) ? (names.at(-1) ?? null) : null;
}

function tagsOf(
  chance: Random,
  name: string,
  names: readonly string[],
  still: string | null,
): MemberTags {
  const heir = names.indexOf(name) < HEIRS;
  const upstreams = names.filter((one) => one !== still);
  // Everything is drawn, whether it is wanted or not: one kind of tag does not change the others.
  const upstream = chance.pick(upstreams);
  const cascades = chance.chance(0.5);
  const barred = chance.next();
  const priority = chance.whole(1, 3);
  const clonefrom = chance.chance(0.3);
  const nosync = chance.chance(0.25);
  return {
    ...(cascades && { replicatefrom: upstream }),
    ...(!heir && barred < 0.35 && { nofailover: true }),
    ...(!heir && barred >= 0.35 && barred < 0.5 && { failover_priority: 0 }),
    ...(barred >= 0.7 && { failover_priority: priority }),
    ...(clonefrom && { clonefrom }),
    ...(nosync && { nosync }),
    ...(name === still && { nostream: true }),
  };
}
