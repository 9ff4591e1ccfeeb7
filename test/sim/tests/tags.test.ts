/** Tags that schedules draw, and what they mean for who streams from whom. */
import { describe, expect, it } from 'vitest';
import { sourceOf, Tagged } from '../checks/tags.ts';
import type { SimNode } from '../node.ts';
import { generate, nodeNames, type Schedule } from '../schedule.ts';
import type { StoreTruth, SyncTruth } from '../store-truth.ts';
import { type MemberTags, neverLeads } from '../tags.ts';
import type { World } from '../world.ts';

const tagged = Array.from({ length: 300 }, (_, index) =>
  generate(`tags-${index}`, [3, 7], [], { tagged: true }),
);

/** Of each member, at first and after each change. */
const everyTag = ({ tags = {}, faults }: Schedule): readonly (readonly [string, MemberTags])[] => [
  ...Object.entries(tags),
  ...faults.flatMap(({ who, tags: changed }) => (changed ? [[who, changed] as const] : [])),
];

describe('tags of a schedule', () => {
  it('leave two members that may always lead, with their disks where others may not', () => {
    for (const schedule of tagged) {
      const barred = everyTag(schedule).filter(([, tags]) => neverLeads({ tags }) || tags.nostream);
      const heirs = nodeNames(schedule.nodes).filter(
        (name) => !barred.some(([one]) => one === name),
      );
      expect(heirs.length).toBeGreaterThanOrEqual(2);
      if (barred.length > 0)
        expect(schedule.faults.map(({ kind }) => kind)).not.toContain('disk lost');
    }
  });

  it('let nobody stream from a member that streams from nobody', () => {
    for (const schedule of tagged) {
      const all = everyTag(schedule);
      const still = all.filter(([, tags]) => tags.nostream).map(([name]) => name);
      for (const [, { replicatefrom = '' }] of all) expect(still).not.toContain(replicatefrom);
    }
  });

  it('are there in some schedules only, and change nothing else there', () => {
    const drawn = tagged.map(({ seed }) => generate(seed, [3, 7]));
    const share = drawn.filter(({ tags }) => tags !== undefined).length / drawn.length;
    expect(share).toBeGreaterThan(0.03);
    expect(share).toBeLessThan(0.2);
    for (const [index, { seed }] of drawn.entries()) {
      // Modes that are asked for keep members from changing over to Patroni, which is another weather.
      const { faults } = generate(seed, [3, 7], [], { tagged: false });
      const times = (list: Schedule['faults']): readonly number[] =>
        list.filter(({ kind }) => kind !== 'tags changed').map(({ at }) => at);
      expect(times(tagged[index]?.faults ?? [])).toEqual(times(faults));
    }
  });
});

describe('whom a member streams from', () => {
  it.each<[string, Readonly<Record<string, MemberTags>>, string | null]>([
    ['no tag', {}, 'n1'],
    ['another standby', { n2: { replicatefrom: 'n3' } }, 'n3'],
    ['itself', { n2: { replicatefrom: 'n2' } }, 'n1'],
    ['a member that does not exist', { n2: { replicatefrom: 'n9' } }, 'n1'],
    ['a ring', { n2: { replicatefrom: 'n3' }, n3: { replicatefrom: 'n2' } }, 'n1'],
    ['a ring of others', { n2: { replicatefrom: 'n3' }, n3: { replicatefrom: 'n3' } }, 'n3'],
    ['nobody', { n2: { replicatefrom: 'n3', nostream: true } }, null],
  ])('%s', (_what, tags, expected) => {
    const nodes = ['n1', 'n2', 'n3'].map((name) => ({ name, tags: tags[name] ?? {} }) as SimNode);
    const [leader, node] = nodes as [SimNode, SimNode];
    expect(sourceOf(node, leader, nodes)?.name ?? null).toBe(expected);
  });
});

describe('a member tagged nosync in the first /sync of a store', () => {
  it.each<[string, SyncTruth | null, readonly string[], boolean?]>([
    ['was in none before', null, ['nosync']],
    ['has not been able to say so', null, [], false],
    ['led before the store was replaced', { leader: 'n2', standbys: ['n1'], quorum: 0 }, []],
  ])('%s', (_what, formerSync, expected, connected = true) => {
    const truth = {
      since: 0,
      sync: { leader: 'n1', standbys: ['n2'], quorum: 0 },
      backupSync: null,
      formerSync,
      onSync: () => undefined,
    } as unknown as StoreTruth;
    const nodes = [{ name: 'n2', tags: { nosync: true }, taggedAt: 0 }] as unknown as SimNode[];
    const network = { connectedFor: () => connected };
    const world = { scheduler: { now: 60_000 }, network } as unknown as World;
    const found: string[] = [];
    new Tagged({ world, nodes, truth, violate: (kind) => found.push(kind) });
    truth.onSync(null);
    expect(found).toEqual(expected);
  });
});
