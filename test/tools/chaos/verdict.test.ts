import { describe, expect, it } from 'vitest';
import type { Acknowledgement } from '../../../scripts/chaos/history.ts';
import { MODES, type Mode } from '../../../scripts/chaos/modes.ts';
import { keyOf } from '../../../scripts/chaos/rows.ts';
import {
  type Evidence,
  type Expectation,
  exitCode,
  healsWithinMs,
  judge,
  OF_SICK_MACHINE,
} from '../../../scripts/chaos/verdict.ts';
import { history, write } from './histories.ts';

const UNDISTURBED = { demotions: 0, fenceShots: 0, leaderChanges: 0, takeovers: 0 };

const evidence = (mode: Mode, changes: Partial<Evidence> = {}): Evidence => ({
  mode,
  kind: 'daemon killed',
  history: history([]),
  present: () => true,
  healedMs: 1000,
  load: 1,
  expects: ['timely recovery'],
  stayed: true,
  tookOver: false,
  outageMs: 1000,
  soleCopies: 0,
  disturbances: UNDISTURBED,
  postmasterLives: true,
  failed: { statements: 0, lastError: 'none' },
  received: { rows: new Set(), unknown: [] },
  endedSessions: [],
  others: [],
  ...changes,
});

/** The first of two writes is lost; so many bytes of log lie between them. */
const losing = (bytes: number): Pick<Evidence, 'history' | 'present'> => {
  const first: Acknowledgement = write('n1', 1, 100, { lsn: 0 });
  const last: Acknowledgement = write('n1', 1, 101, { lsn: bytes });
  return { history: history([first, last]), present: (_writer, id) => id !== first.id };
};

describe('a round has failed', () => {
  const cases: readonly (readonly [string, readonly Mode[], Partial<Evidence>, number])[] = [
    ['nothing happened', MODES, {}, 0],
    ['a sick machine costs 15 s', MODES, { expects: OF_SICK_MACHINE, outageMs: 15_000 }, 0],
    ['a sick machine costs more', MODES, { expects: OF_SICK_MACHINE, outageMs: 15_001 }, 1],
    ['a sick machine has the only copy', MODES, { expects: OF_SICK_MACHINE, soleCopies: 1 }, 1],
    ['a write is lost', ['synchronous', 'quorum'], losing(10), 1],
    ['a write is lost', ['asynchronous', 'failsafe'], losing(10), 0],
    ['more is lost than a leader may be behind', MODES, losing(3 * 1024 * 1024), 1],
    [
      'two nodes acknowledge',
      MODES,
      { history: history([write('n2', 2, 100), write('n1', 1, 200)]) },
      1,
    ],
    [
      'two nodes acknowledge right after a pause of one',
      ['asynchronous', 'failsafe'],
      {
        history: history(
          [write('n2', 2, 100), write('n1', 1, 200)],
          [],
          [{ node: 'n1', from: 190, until: 195 }],
        ),
      },
      0,
    ],
    [
      'two nodes acknowledge right after a pause of one',
      ['synchronous', 'quorum'],
      {
        history: history(
          [write('n2', 2, 100), write('n1', 1, 200)],
          [],
          [{ node: 'n1', from: 190, until: 195 }],
        ),
      },
      1,
    ],
    [
      'a node acknowledges without the lease',
      MODES,
      { history: history([write('n1', 1, 100)], [{ at: 50, holder: 'n2' }]) },
      1,
    ],
    ['it healed in time', MODES, { healedMs: healsWithinMs('daemon killed', 1) }, 0],
    ['it healed late', MODES, { healedMs: healsWithinMs('daemon killed', 1) + 1 }, 1],
    ['it healed late, on a busy machine', MODES, { healedMs: 30_000, load: 4 }, 0],
    ['it healed very late, on a busy machine', MODES, { healedMs: 41_000, load: 4 }, 1],
    ['it did not heal', MODES, { healedMs: null }, 1],
  ];
  it.each(
    cases.flatMap(([given, modes, changes, violations]) =>
      modes.map((mode) => ({ given, mode, changes, violations })),
    ),
  )('$given, $mode: $violations', ({ mode, changes, violations }) => {
    expect(judge(evidence(mode, changes)).violations).toHaveLength(violations);
  });

  it('counts a write once that both checks find right after a pause', () => {
    const late = write('n1', 1, 200);
    const thaw = { node: 'n1', from: 190, until: 195 };
    const told = history([write('n2', 2, 100), late], [{ at: 90, holder: 'n2' }], [thaw]);
    expect(judge(evidence('asynchronous', { history: told })).afterThaw).toBe(1);
  });

  it('gives the ttl of 5 s twice and ten seconds more', () => {
    expect(healsWithinMs('daemon killed', 1)).toBe(20_000);
  });
});

describe('an expectation', () => {
  const lost = losing(10);
  const received = { rows: new Set(lost.history.acknowledged.map(keyOf)), unknown: [] };
  const unknown = { rows: new Set<string>(), unknown: ['n2: gone'] };
  const failed = { statements: 1, lastError: 'timeout' };

  it.each<[Expectation, string, boolean, Partial<Evidence>]>([
    ['no loss', 'nothing lost', true, {}],
    ['no loss', 'a lost row', false, lost],
    ['no loss of received rows', 'a lost row that no standby had', true, lost],
    ['no loss of received rows', 'a lost row that one had', false, { ...lost, received }],
    ['no loss of received rows', 'a silent standby', true, { received: unknown }],
    ['no loss of received rows', 'that and a lost row', false, { ...lost, received: unknown }],
    ['same server unless failed over', 'the same server', true, {}],
    ['same server unless failed over', 'a restart', false, { postmasterLives: false }],
    ['same server unless failed over', 'a lost row', false, lost],
    ['same server unless failed over', 'that in a failover', true, { ...lost, stayed: false }],
    ['no failed statement', 'none', true, {}],
    ['no failed statement', 'one', false, { failed }],
    ['no demotion', 'none', true, {}],
    ['no demotion', 'another primary', false, { stayed: false }],
    ['no demotion', 'fencing', false, { disturbances: { ...UNDISTURBED, fenceShots: 1 } }],
    ['same sessions', 'all of them', true, {}],
    ['same sessions', 'an ended one', false, { endedSessions: ['on n1'] }],
    ['takeover', 'one', true, { tookOver: true }],
  ])('of %s, given %s, is met: %s', (name, _given, isMet, changes) => {
    const { violations } = judge(evidence('asynchronous', { expects: [name], ...changes }));
    expect(violations).toHaveLength(isMet ? 0 : 1);
  });
});

describe('the exit code of a run', () => {
  const late = { healedMs: 500_000 };
  const lost = losing(10);

  it.each<[string, number, readonly Partial<Evidence>[], boolean]>([
    ['no violation', 0, [{}], true],
    ['a late recovery', 75, [{}, late], true],
    ['a missing takeover', 75, [{ expects: ['takeover'] }], true],
    ['a stale read in a late round', 1, [{ ...late, others: ['stale read'] }], true],
    ['no recovery', 1, [{ healedMs: null }], true],
    ['a lost write in a late round', 1, [{ ...late, ...lost }], true],
    ['a lost write after a late round', 1, [late, lost], true],
    ['a bad restore after a late round', 1, [late], false],
  ])('%s: %i', (_name, code, rounds, restored) => {
    const verdicts = rounds.map((changes) => judge(evidence('quorum', changes)));
    expect(exitCode(verdicts, restored)).toBe(code);
  });
});
