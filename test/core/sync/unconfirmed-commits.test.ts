/** Commits whose wait for a standby was cancelled (field D38, promise P2). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { ClusterView, SqlFacts, Unconfirmed } from '../../../src/core/model/model.ts';
import { PLACEHOLDER } from '../../../src/core/sync/quorum.ts';
import {
  confirmedLsn,
  NO_WAITS,
  rememberWaits,
  type WaitMemory,
} from '../../../src/core/sync/unconfirmed-commits.ts';
import * as given from '../observations.ts';
import { sender } from './synchronous-scenes.ts';

/** One observation: the flush LSN, the waiting commits, and the flush LSN of n2 (null if it is gone). */
type Look = readonly [
  flushed: number,
  waiting: readonly string[],
  n2: number | null,
  names?: string,
];

const facts = ([flushed, waitingCommits, n2, names = '"n2"']: Look): SqlFacts =>
  given.primarySql({
    currentLsn: flushed,
    waitingCommits,
    synchronousStandbyNames: names,
    walSenders: n2 === null ? [] : [sender('n2', { flushLsn: n2 })],
  });

const seen = (looks: readonly Look[], before: WaitMemory = NO_WAITS): WaitMemory =>
  looks.reduce((memory, look) => rememberWaits(memory, facts(look), null), before);

const idle: Look = [5000, [], 5000];

describe('a commit that ceases to wait', () => {
  it.each<[string, readonly Look[], WaitMemory['total']]>([
    [
      'D38: while its standby is gone: it is unconfirmed',
      [idle, [5100, ['7/1'], null], [5100, [], null], [5100, [], null]],
      { lsn: 5100, count: 1 },
    ],
    [
      'D38: while its standby stands still',
      [idle, [5100, ['7/1', '8/2'], 5000], [5100, ['8/2'], 5000], [5100, ['8/2'], 5000]],
      { lsn: 5100, count: 1 },
    ],
    [
      'each one that is given up',
      [idle, [5100, ['7/1'], null], [5200, ['8/2'], null], [5200, [], null], [5200, [], null]],
      { lsn: 5200, count: 2 },
    ],
    [
      'as its standby has confirmed it',
      [idle, [5100, ['7/1'], 5000], [5100, [], 5100], [5100, [], 5100]],
      null,
    ],
    [
      'as its standby has confirmed it just after it was looked at',
      [idle, [5100, ['7/1'], 5000], [5100, [], 5000], [5100, [], 5100]],
      null,
    ],
    [
      'as its standby, which went afterwards, was seen to have confirmed it',
      [idle, [5100, ['7/1'], null], [5100, [], 5100], [5100, [], null]],
      null,
    ],
    [
      'when it cannot be told whether its standby had confirmed it before it went',
      [idle, [5100, ['7/1'], 5000], [5100, [], null], [5100, [], null]],
      null,
    ],
    [
      'under other names, which let it go',
      [idle, [5100, ['7/1'], null], [5100, [], null, ''], [5100, [], null, '']],
      null,
    ],
    [
      'where no standby can confirm',
      [
        [5000, [], null, `"${PLACEHOLDER}"`],
        [5100, ['7/1'], null, `"${PLACEHOLDER}"`],
        [5100, [], null, `"${PLACEHOLDER}"`],
        [5100, [], null, `"${PLACEHOLDER}"`],
      ],
      { lsn: 5100, count: 1 },
    ],
  ])('%s', (_what, looks, total) => {
    expect(seen(looks).total).toEqual(total);
  });

  it('is forgotten once standbys hold it after all', () => {
    const lost = seen([idle, [5100, ['7/1'], null], [5100, [], null], [5100, [], null]]);
    expect(seen([[5200, [], 5099]], lost).total).toEqual({ lsn: 5100, count: 1 });
    expect(seen([[5200, [], 5100]], lost).total).toBeNull();
  });

  it('is known from etcd after PostgreSQL was started again', () => {
    const published: Unconfirmed = { leader: 'n1', timeline: 1, lsn: 5100, count: 3 };
    expect(rememberWaits(NO_WAITS, facts([5200, [], null]), published).total).toEqual({
      lsn: 5100,
      count: 3,
    });
  });
});

it.each([
  ['"n2"', 4000],
  ['2 ("n2","n3")', 3000],
  ['ANY 1 ("n2","n3")', 4000],
  ['ANY 2 ("n2","n3")', 3000],
  ['3 ("n2","n3","n4")', null],
  ['FIRST 1 ("n2","n3")', null],
  ['', null],
])('enough standbys of %s have confirmed up to %j', (synchronousStandbyNames, expected) => {
  const walSenders = [
    sender('n2', { flushLsn: 4000 }),
    sender('n3', { flushLsn: 3000 }),
    sender('n4', { flushLsn: 9000, state: 'catchup' }),
    sender('stranger', { flushLsn: 9000 }),
  ];
  expect(confirmedLsn(given.primarySql({ synchronousStandbyNames, walSenders }))).toBe(expected);
});

describe('the next leader', () => {
  const after = (
    lsn: number,
    change: Partial<Unconfirmed> = {},
    historyWrittenFor: number | null = 2,
    history: ClusterView['history'] = [{ timeline: 1, switchLsn: 5000, reason: 'x' }],
  ) =>
    given.leader({
      cluster: given.known(
        given.cluster({
          unconfirmed: { leader: 'n3', timeline: 1, lsn, count: 2, ...change },
          history,
        }),
      ),
      postgres: given.running(given.primarySql({ timeline: 2 })),
      memory: given.memory({ lastRole: 'primary', historyWrittenFor }),
    });

  it.each([
    [5001, 'some or all of them are lost'],
    [5000, 'they were kept'],
  ])('D38: logs what became of commits up to %i', (lsn, fate) => {
    const decision = decide(after(lsn));
    expect(decision.rule).toBe('lead.unconfirmed');
    expect(decision.why).toContain('2 commits visible on n3');
    expect(decision.why).toContain(fate);
    expect(decision.steps).toEqual([{ do: 'tellUnconfirmed', fate: decision.why }]);
  });

  it('logs it also after a daemon restart, from the history', () => {
    expect(decide(after(5001, {}, null)).rule).toBe('lead.unconfirmed');
  });

  it('writes the history first', () => {
    const decision = decide(after(5001, {}, null, null));
    expect(decision.rule).toBe('lead.steady');
    expect(decision.steps).toContainEqual({ do: 'writeHistory', timeline: 2 });
  });

  it('logs nothing about its own commits, which are not lost', () => {
    expect(decide(after(5001, { leader: 'n1', timeline: 2 })).rule).toBe('lead.steady');
  });
});
