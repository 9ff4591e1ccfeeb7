import { describe, expect, it } from 'vitest';
import { ago, bytes, duration } from '../../src/dashboard/model/format.ts';
import { type LagSample, lagSeries, withSample } from '../../src/dashboard/model/lag-history.ts';
import { dashboardUrl, maintenanceMarks } from '../../src/dashboard/model/members.ts';
import { type Branch, replicationTrees } from '../../src/dashboard/model/topology.ts';
import { member, NOW, status } from './fixtures.ts';

const after = (seconds: number) => new Date(Date.parse(NOW) + seconds * 1000).toISOString();

describe('the topology', () => {
  const outline = (trees: readonly Branch[]): string =>
    trees
      .map(
        ({ member, standbys }) => member.name + (standbys.length ? `(${outline(standbys)})` : ''),
      )
      .join(' ');

  it.each([
    ['a cascade', { c: 'b', b: 'a', a: null, d: 'a' }, 'a(b(c) d)'],
    ['a missing upstream', { c: 'b', b: 'gone', a: null }, 'a b(c)'],
    ['cycles', { a: 'b', b: 'a', c: 'd', d: 'c', e: 'e' }, 'a(b) c(d) e'],
  ])('shows each member once with %s', (_case, upstreams, expected) => {
    const members = Object.entries(upstreams).map(([name, upstream]) => member(name, upstream));
    expect(outline(replicationTrees(status(members)))).toBe(expected);
  });
});

it.each([
  ['15.19', 'warning', 'Runs 15.18, 15.19 installed'],
  ['15.18', 'warning', 'Runs replaced files'],
  [null, 'bad', 'Installation broken'],
])('marks a member that runs 15.18 while %s is installed', (installed, tone, text) => {
  const outdated = { running: '15.18', installed, replaced: ['postgres'] };
  expect(maintenanceMarks(member('b', 'a', { outdated }))).toEqual([{ tone, text }]);
});

describe('the lag history', () => {
  const standby = member('b', 'a');
  const sampled = (times: number[], of = standby) =>
    lagSeries(
      times.reduce<LagSample[]>(
        (history, at) => withSample(history, status([of], { collectedAt: after(at) })),
        [],
      ),
      'b',
      'lagBytes',
    );

  it('keeps ten minutes', () => {
    expect(sampled([...Array(2000).keys()])).toHaveLength(600);
  });

  it('has a gap where the page did not poll', () => {
    expect(sampled([0, 1, 60])).toEqual([2048, 2048, null, 2048]);
  });

  it('stays in order when a collection repeats or the clock is set back', () => {
    expect(sampled([0, 0, 5, 6, 1])).toHaveLength(2);
  });

  it('does not plot the old values of a member that does not answer', () => {
    expect(sampled([0], { ...standby, health: { ...standby.health, failureCount: 1 } })).toEqual([
      null,
    ]);
  });
});

it('links only to HTTP addresses, without credentials', () => {
  const urls = ['https://u:p@[::1]:8008/patroni', 'javascript:alert(1)', 'no url', null];
  expect(urls.map((apiUrl) => dashboardUrl(member('a', null, { apiUrl })))).toEqual([
    'https://[::1]:8008/ui',
    null,
    null,
    null,
  ]);
});

it('formats values, and tells unknown from zero', () => {
  expect([null, 0, 1536, 2 ** 34].map(bytes)).toEqual(['unknown', '0 B', '1.5 kB', '16 GB']);
  expect([null, 0, 1500, 7_200_000].map(duration)).toEqual(['unknown', '0 ms', '1.5 s', '2 h']);
  expect([ago(after(-5), NOW), ago(after(5), NOW)]).toEqual(['5 s ago', 'just now']);
});
