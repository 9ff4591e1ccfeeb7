/** A synchronous standby that confirms, but much later than another, gives way to that one. */
import { expect, it } from 'vitest';
import type { Member } from '../../../src/core/model/model.ts';
import { rememberStreaming } from '../../../src/core/sync/streaming.ts';
import * as given from '../observations.ts';
import { done, inForce, leading, members, named, sender } from './synchronous-scenes.ts';

const LOOK_MS = 250;
const REPLACES = ['names 2 ("n2","n3")'];

/** The lags of n2 and n3 at each look. Null: no WAL was written. */
type Lags = (look: number) => readonly [n2: number, n3: number] | null;

/** What the leader does after watching for so long, with n2 as its synchronous standby. */
function after(seconds: number, lags: Lags, tags: Partial<Member['tags']> = {}): string[] {
  const n2 = given.member('n2', { replicationState: 'streaming' });
  const scene = (lsn: number, [n2Ms, n3Ms]: readonly number[] = []) =>
    leading({
      sync: named(['n2']),
      names: '"n2"',
      memory: inForce('"n2"'),
      members: members({ ...n2, tags: { ...n2.tags, ...tags } }),
      senders: [
        sender('n2', { flushLsn: lsn, flushLagMs: n2Ms ?? 0 }),
        sender('n3', { flushLsn: lsn, flushLagMs: n3Ms ?? 0 }),
      ],
    });
  let lsn = 10_000;
  let observation = scene(lsn);
  let { streaming } = observation.memory;
  const looks = (seconds * 1000) / LOOK_MS;
  for (let look = 0; look <= looks; look++) {
    const now = lags(look);
    if (now !== null) observation = scene(++lsn, now);
    const at = given.NOW - (looks - look) * LOOK_MS;
    streaming = rememberStreaming(streaming, at, observation.postgres, observation.cluster, {
      name: 'n1',
    });
  }
  const memory = { ...observation.memory, streaming };
  return done({ ...observation, memory }).filter((step) => step !== 'slots');
}

it.each<[string, number, Lags]>([
  ['a very slow disk', 5, () => [200, 1]],
  ['a slow disk', 8, () => [50, 1]],
  [
    'a slow disk, while the other one stalls now and then',
    25,
    (look) => [100, look % 16 === 1 ? 300 : 5],
  ],
  ['a lossy link', 8, (look) => [look % 4 === 1 ? 210 : 1, 1]],
  ['a slow disk under a light load', 30, (look) => (look % 4 === 0 ? [300, 1] : null)],
])('replaces a standby with %s within %i s', (_fault, seconds, lags) => {
  expect(after(seconds, lags)).toEqual(REPLACES);
});

it.each<[string, Lags]>([
  ['is a little slower', () => [10, 1]],
  ['is as slow as the other under a heavy load', () => [900, 300]],
  ['has stalled once', (look) => [look === 100 ? 900 : 1, 1]],
  ['was slow with the last WAL before a quiet time', (look) => (look < 3 ? [900, 1] : null)],
  ['was slow until a long quiet time', (look) => (look < 20 ? [900, 1] : null)],
  ['has recovered', (look) => [look < 60 ? 300 : 1, 1]],
])('keeps a standby that %s', (_what, lags) => {
  expect(after(30, lags)).toEqual([]);
});

it('keeps a preferred standby that is far away, but not one that is very slow', () => {
  expect(after(30, () => [60, 1], { syncPriority: 2 })).toEqual([]);
  expect(after(30, () => [300, 1], { syncPriority: 2 })).toEqual(REPLACES);
});
