/**
 * Checks rule S5 under random commits, standbys that join, leave and stall, half-applied settings and changing
 * selections. No set that `/sync` allows to lead may ever lack an acknowledged commit, and the steps must reach the
 * wanted state once the events stop.
 */

import { describe, expect, it } from 'vitest';
import {
  formatRequirement,
  inheritedGuarantee,
  mayGuarantee,
  NO_GUARANTEE,
  NO_REQUIREMENT,
  nextStep,
  parseRequirement,
  type Requirement,
  requirementOf,
  type SyncGuarantee,
  sameGuarantee,
  sameRequirement,
  upholdsGuarantee,
} from '../../../src/core/sync/quorum.ts';
import { fc, runs } from '../../e2e/fuzz/draws.ts';

const NAMES = ['b', 'c', 'd', 'e'];

type Event =
  | { readonly kind: 'commit' }
  | { readonly kind: 'flush'; readonly name: string }
  | { readonly kind: 'want'; readonly names: readonly string[]; readonly count: number }
  | { readonly kind: 'plan' }
  | { readonly kind: 'applied' }
  | { readonly kind: 'restart' }
  | { readonly kind: 'failover'; readonly name: string };

const some = fc.subarray(NAMES);
const event: fc.Arbitrary<Event> = fc.oneof(
  { weight: 4, arbitrary: fc.constant({ kind: 'commit' as const }) },
  {
    weight: 5,
    arbitrary: fc.record({ kind: fc.constant('flush' as const), name: fc.constantFrom(...NAMES) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('want' as const),
      names: some,
      count: fc.integer({ min: 1, max: 3 }),
    }),
  },
  { weight: 6, arbitrary: fc.constant({ kind: 'plan' as const }) },
  { weight: 4, arbitrary: fc.constant({ kind: 'applied' as const }) },
  { weight: 1, arbitrary: fc.constant({ kind: 'restart' as const }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('failover' as const),
      name: fc.constantFrom('a', ...NAMES),
    }),
  },
);

/** Commits are numbered. `flushed` holds the last commit that each member has. */
class Model {
  leader = 'a';
  promised: SyncGuarantee = NO_GUARANTEE;
  /** The setting in the file, and earlier ones that some processes may still apply. */
  required: Requirement = NO_REQUIREMENT;
  older: Requirement[] = [];
  /** The leader's position when `required` was known to be in force. */
  since: number | null = null;
  written = 0;
  acknowledged = 0;
  flushed = new Map<string, number>([...NAMES, 'a'].map((name) => [name, 0]));
  wanted: { promised: SyncGuarantee; required: Requirement } = {
    promised: NO_GUARANTEE,
    required: NO_REQUIREMENT,
  };
  readonly quorumMode: boolean;

  constructor(quorumMode: boolean) {
    this.quorumMode = quorumMode;
  }

  at(name: string): number {
    return name === this.leader ? this.written : (this.flushed.get(name) ?? 0);
  }

  /** A commit is acknowledged if it satisfies any setting that a process may still apply. */
  acknowledge(): void {
    for (const { count, names } of [this.required, ...this.older]) {
      const reached =
        count === 0
          ? this.written
          : (names.map((name) => this.at(name)).sort((x, y) => y - x)[count - 1] ?? 0);
      this.acknowledged = Math.max(this.acknowledged, Math.min(this.written, reached));
    }
  }

  want(names: readonly string[], count: number): void {
    const voters = names.filter((name) => name !== this.leader);
    const quorum = this.quorumMode ? Math.max(0, voters.length - count) : 0;
    const promised = { voters, quorum };
    this.wanted = { promised, required: requirementOf(promised) };
  }

  step(): ReturnType<typeof nextStep> {
    const holders = NAMES.filter((name) => this.since !== null && this.at(name) >= this.since);
    return nextStep(
      { promised: this.promised, required: this.required, inForce: this.since !== null, holders },
      this.wanted,
    );
  }

  apply(next: ReturnType<typeof nextStep>): void {
    if (next.do === 'promise') this.promised = next.next;
    if (next.do !== 'require') return;
    if (!sameRequirement(this.required, next.next)) {
      this.older.push(this.required);
      this.required = next.next;
      this.since = null;
    }
  }

  happen(one: Event): void {
    switch (one.kind) {
      case 'commit':
        this.written += 1;
        break;
      case 'flush':
        if (one.name !== this.leader) this.flushed.set(one.name, this.written);
        break;
      case 'want':
        this.want(one.names, one.count);
        break;
      case 'plan':
        this.apply(this.step());
        break;
      case 'applied':
        this.acknowledge();
        this.older = [];
        this.since = this.written;
        break;
      case 'restart':
        this.since = null;
        break;
      case 'failover':
        this.failover(one.name);
        break;
    }
    this.acknowledge();
  }

  /** A member with enough votes replaces the old leader, and must have every acknowledged commit. */
  failover(name: string): void {
    const { voters, quorum } = this.promised;
    const electorate = [this.leader, ...voters];
    if (name === this.leader || !electorate.includes(name)) return;
    const votes = voters.filter((one) => one !== name && this.at(one) <= this.at(name)).length;
    if (votes < quorum) return;
    const next = inheritedGuarantee({ ...this.promised, leader: this.leader }, name);
    this.flushed.set(this.leader, this.written);
    this.written = this.at(name);
    for (const [one, position] of this.flushed)
      this.flushed.set(one, Math.min(position, this.written));
    this.leader = name;
    this.promised = next;
    this.required = requirementOf(next);
    this.older = [];
    this.since = null;
    this.want(this.wanted.promised.voters, 1);
  }

  /** Among the voters and the leader, any quorum + 1 members include one with every acknowledged commit. */
  holds(): boolean {
    const lacking = this.promised.voters.filter((name) => this.at(name) < this.acknowledged).length;
    return lacking <= this.promised.quorum && this.written >= this.acknowledged;
  }
}

const scenario = fc.record({
  quorumMode: fc.boolean(),
  events: fc.array(event, { maxLength: 60, size: 'max' }),
});

describe('the guarantee, under any order of events', () => {
  it('holds at every moment, also after failovers, and each name in priority mode holds everything', async () => {
    await fc.assert(
      fc.property(scenario, ({ quorumMode, events }) => {
        const model = new Model(quorumMode);
        for (const one of events) {
          model.happen(one);
          if (!model.holds()) return false;
        }
        return true;
      }),
      { numRuns: runs(3000) },
    );
  });

  it('reaches the wanted state once standbys flush and settings apply', async () => {
    await fc.assert(
      fc.property(scenario, ({ quorumMode, events }) => {
        const model = new Model(quorumMode);
        for (const one of events) model.happen(one);
        for (let round = 0; round < 6; round += 1) {
          model.happen({ kind: 'plan' });
          model.happen({ kind: 'applied' });
          for (const name of NAMES) model.happen({ kind: 'flush', name });
        }
        expect(model.step()).toEqual({ do: 'nothing' });
        expect(sameGuarantee(model.promised, model.wanted.promised)).toBe(true);
        expect(sameRequirement(model.required, model.wanted.required)).toBe(true);
      }),
      { numRuns: runs(1000) },
    );
  });

  it('D40: never goes through an empty /sync between two that are not empty', async () => {
    await fc.assert(
      fc.property(scenario, ({ quorumMode, events }) => {
        const model = new Model(quorumMode);
        for (const one of events) {
          const before = model.promised;
          model.happen(one);
          const kept = model.wanted.promised.voters.length > 0 && before.voters.length > 0;
          if (one.kind === 'plan' && kept) expect(model.promised.voters).not.toEqual([]);
        }
      }),
      { numRuns: runs(1000) },
    );
  });

  it('never acknowledges under a requirement that breaks the guarantee', async () => {
    await fc.assert(
      fc.property(scenario, ({ quorumMode, events }) => {
        const model = new Model(quorumMode);
        for (const one of events) {
          model.happen(one);
          expect(upholdsGuarantee(model.required, model.promised)).toBe(true);
        }
      }),
      { numRuns: runs(1000) },
    );
  });
});

describe('synchronous_standby_names', () => {
  it('is read as it was written', async () => {
    const name = fc.constantFrom('n1', 'n-2', 'A.b', 'with "quotes"', 'ünï');
    await fc.assert(
      fc.property(fc.uniqueArray(name, { minLength: 1 }), fc.boolean(), (names, quorumMode) => {
        // This applies in priority mode too, since an etcd restore can leave a quorum above 0.
        const count = Math.max(1, names.length - 1);
        const read = parseRequirement(formatRequirement({ count, names }, quorumMode));
        expect(sameRequirement(read, { count, names })).toBe(true);
      }),
    );
  });

  it.each([
    ['', NO_REQUIREMENT],
    ['n2', { count: 1, names: ['n2'] }],
    ['"n2"', { count: 1, names: ['n2'] }],
    ['2 (n2, "n3")', { count: 2, names: ['n2', 'n3'] }],
    ['FIRST 1 (n2)', { count: 1, names: ['n2'] }],
    ['any 1 (n2,n3)', { count: 1, names: ['n2', 'n3'] }],
  ])('%j is a fixed set', (text, expected) => {
    expect(parseRequirement(text)).toEqual(expected);
  });

  it.each(['*', 'n2, n3', 'FIRST 1 (n2, n3)', '1 (*)', 'ANY 3 (n2)', '2 (n2, n2)', '"', '1 ('])(
    '%j is none',
    (text) => {
      expect(parseRequirement(text)).toBeNull();
    },
  );

  it.each([
    [{ count: 1, names: ['b'] }, false, '"b"'],
    [{ count: 2, names: ['c', 'b'] }, false, '2 ("b","c")'],
    [{ count: 1, names: ['c', 'b'] }, true, 'ANY 1 ("b","c")'],
    [NO_REQUIREMENT, true, ''],
  ] as const)('%j is written as Patroni writes it', (required, quorumMode, text) => {
    expect(formatRequirement(required, quorumMode)).toBe(text);
  });

  it('guarantees nothing new on a requirement that is not known to be in force', () => {
    const next = { voters: ['b'], quorum: 0 };
    const required = { count: 1, names: ['b'] };
    expect(mayGuarantee(next, NO_GUARANTEE, required, ['b'])).toBe(true);
    expect(mayGuarantee(next, NO_GUARANTEE, null, ['b'])).toBe(false);
    expect(mayGuarantee(next, NO_GUARANTEE, required, [])).toBe(false);
  });
});
