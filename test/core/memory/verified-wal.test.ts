/** Rule S14: when a daemon knows that its WAL is whole. */
import { expect, it } from 'vitest';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import { isWalUnverified } from '../../../src/core/memory/verified-wal.ts';
import type { ClusterView, PostgresFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

type Cycle = readonly [PostgresFacts, ClusterView?];

function standby(lsn: number, upstreamLsn: number | null): PostgresFacts {
  const { walReceiver } = given.standbySql();
  return given.running(
    given.standbySql('n1', {
      timeline: 1,
      receiveLsn: lsn,
      replayLsn: lsn,
      walReceiver:
        upstreamLsn === null
          ? null
          : walReceiver && { ...walReceiver, timeline: 1, latestEndLsn: upstreamLsn },
    }),
  );
}

const shutDownAt = (checkpointLsn: number): PostgresFacts =>
  given.stopped('shut down', {
    control: given.known(given.control({ state: 'shut down', timeline: 1, checkpointLsn })),
  });

const primary = given.running(given.primarySql({ timeline: 1, currentLsn: 500 }));
const caughtUp = standby(500, 500);
const unpromoted = given.cluster({ members: [given.member('n1', { role: 'replica' })] });

it.each<readonly [string, boolean, readonly Cycle[]]>([
  ['a standby has not connected yet', false, [[standby(500, null)]]],
  ['it is catching up', false, [[standby(400, 500)]]],
  ['it has reached where the leader was', true, [[standby(400, 500)], [standby(600, 900)]]],
  ['it streams from a leader that is not promoted', false, [[caughtUp, unpromoted]]],
  ['it streams from another standby in a leader race', false, [[caughtUp, given.leaderless()]]],
  ['it has lost its leader after catching up', true, [[caughtUp], [standby(500, null)]]],
  [
    'it has crashed since',
    false,
    [[caughtUp], [given.stopped('in archive recovery')], [standby(500, null)]],
  ],
  [
    'it was shut down cleanly since',
    true,
    [[caughtUp], [given.stopped('shut down in recovery')], [standby(500, null)]],
  ],
  [
    'it is back with less WAL',
    false,
    [[caughtUp], [given.stopped('shut down in recovery')], [standby(400, null)]],
  ],
  ['a primary was shut down under this daemon', true, [[primary], [shutDownAt(500)]]],
  ['its data directory has an earlier shutdown checkpoint', false, [[primary], [shutDownAt(400)]]],
  ['it was shut down before this daemon started', false, [[shutDownAt(500)]]],
])('%s: verified is %s', (_when, verified, cycles) => {
  const memory = cycles.reduce(
    (before, [postgres, cluster = given.cluster()], index) =>
      remember(before, {
        now: given.NOW + index,
        name: 'n2',
        cluster: given.known(cluster),
        postgres,
        lease: given.ownLease('n2'),
        job: null,
        ended: null,
      }),
    newMemory(given.NOW, { promotedHere: [], leaseId: null }),
  );
  expect(!isWalUnverified(memory)).toBe(verified);
});
