/** What is logged at WARNING and above about failovers, outages and waits. */
import { expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { levelOf } from '../../src/core/log-level.ts';
import { rememberAnswer } from '../../src/core/memory/memory.ts';
import type { Observation } from '../../src/core/model/model.ts';
import { Incidents } from '../../src/ha/incidents.ts';
import * as given from '../core/observations.ts';

/** The lines after one HA cycle at each of `seconds`. */
function logged(observation: Observation, ...seconds: readonly number[]): string[] {
  const lines: string[] = [];
  const incidents = new Incidents((level, text) => lines.push(`${level}: ${text}`));
  for (const second of seconds) {
    const seen = { ...observation, now: given.NOW + second * 1000 };
    const decision = decide(seen);
    incidents.observed(seen, decision);
    for (const step of decision.steps) incidents.carriedOut(step, seen);
  }
  return lines;
}

const released = (floorLsn: number | null): Observation => {
  const handover = { leader: 'n1', floorLsn, timeline: 1, candidate: 'n2', modRevision: 9 };
  return given.contender({ cluster: given.known(given.leaderless({ handover })) });
};
const disconnected = given.running(given.standbySql('n1', { walReceiver: null }));

it('a failover names the former leader and the cause, and a switchover is quiet', () => {
  expect(logged(given.contender(), 0).at(-1)).toMatch(
    /^warning: failover from n1 to n2.*lease of n1 expired/,
  );
  expect(logged(released(null), 0).at(-1)).toMatch(/failover from n1 .*could not run a primary/);
  expect(logged(released(5000), 0)).toEqual([]);
});

it('without etcd, only a standby that does not stream reports an outage, every 10 s', () => {
  const cluster = given.unknown('no answer');
  expect(logged(given.replica({ cluster }), 0, 60)).toEqual([]);
  expect(logged(given.replica({ cluster, postgres: disconnected }), 0, 4, 5, 14, 15)).toEqual([
    expect.stringMatching(/^error: no primary for 5 s: etcd is unreachable/),
    expect.stringMatching(/^error: no primary for 15 s/),
  ]);
});

it('in a pause, WAL from a standby shows a primary only if that standby streams too', () => {
  const streamingFrom = (sender: string, replicationState: string | null): string[] => {
    const members = [given.member('n2'), given.member('n3', { replicationState })];
    const seen = given.replica({
      settings: given.settings({ paused: true }),
      cluster: given.known(given.leaderless({ members })),
      postgres: given.running(given.standbySql(sender)),
    });
    return logged(seen, 0, 60).filter((line) => line.includes('no primary for'));
  };
  expect(streamingFrom('n1', null), 'a primary without its daemon').toEqual([]);
  expect(streamingFrom('n3', 'streaming')).toEqual([]);
  expect(streamingFrom('n3', null)).toHaveLength(1);
});

it('a rejoin that keeps waiting becomes a warning', () => {
  const upstream = given.unknown('no pg_hba.conf entry');
  const seen = given.replica({ postgres: given.stopped('shut down'), upstream });
  expect(logged(seen, 0, 14, 15, 16)).toEqual([
    expect.stringMatching(/^warning: still waiting after 15 s: .*no pg_hba.conf entry/),
  ]);
});

it.each([false, true])('a standby keeps the last real error (paused: %s)', (paused) => {
  const seen = given.replica({
    settings: given.settings({ paused }),
    postgres: disconnected,
    upstream: given.unknown('password authentication failed'),
    memory: given.memory({ notStreamingSince: given.NOW - 10_000 }),
  });
  const memory = rememberAnswer(seen.memory, seen);
  const decision = decide({
    ...seen,
    memory,
    upstream: given.unknown('not waited for: changed', 'abandoned'),
  });
  expect(decision.why).toContain('password authentication failed');
  expect(levelOf(decision)).toBe('warning');
});

it('a standby that cannot stream from a leader that accepts connections is not steady', () => {
  const upstream = given.known(given.upstream());
  const memory = given.memory({ notStreamingSince: given.NOW });
  const seen = given.replica({ postgres: disconnected, upstream, memory });
  const later = { ...seen, now: given.NOW + 10_000, memory: rememberAnswer(memory, seen) };
  expect([decide(seen).rule, decide(later).rule]).toEqual([
    'follow.steady',
    'follow.not-streaming',
  ]);
});

it("does not blame the fence's shutdown on others, although the server answered once more", () => {
  const stops: string[] = [];
  const incidents = new Incidents((_level, text) => stops.push(text));
  const cycle = (seen: Observation): void => incidents.observed(seen, decide(seen));
  const shutDown = (): Observation =>
    given.leader({
      postgres: given.stopped('shut down'),
      memory: given.memory({ unplannedStop: { at: given.NOW, kind: 'shutdown' } }),
    });
  incidents.hinted('PostgreSQL was fenced: fast stop', 'fenced');
  // The member has the leader key again, so no deadline shows that the fence has acted.
  cycle(given.leader());
  cycle(shutDown());
  expect(stops).toEqual([]);
  cycle(given.leader());
  cycle(shutDown());
  expect(stops).toEqual(['PostgreSQL was shut down as the primary, and not by Tenure']);
});
