/** A standby that is promoted by hand beside its leader (rule S6). */
import { afterAll, expect, it } from 'vitest';
import { Cluster, Lab, waitFor } from '../../support/lab/index.ts';
import { logged, logMark, replicates, tellOnFailure } from '../daemon/watching.ts';

const DEADLINE_MS = 60_000;
const lab = Lab.open();
afterAll(() => lab.close());

it('leaves the race to the other one, also in the next life of its daemon', async () => {
  // The key of a daemon that is stopped has to outlive the test, and nothing may bring the promoted one back.
  const dcs = { ttl: 120, postgresql: { use_pg_rewind: false } };
  const cluster = await Cluster.create(lab, { scope: 'stray', haproxy: false, dcs });
  tellOnFailure(cluster.nodes);
  await cluster.startDaemons();
  const leader = await cluster.healthy(DEADLINE_MS);
  const [stray, heir] = cluster.others(leader.name);
  if (stray === undefined || heir === undefined) throw new Error('there are no two other nodes');
  await waitFor('the timeline of the other one to be published', DEADLINE_MS, async () => {
    const key = await cluster.etcd.get(`/service/${cluster.scope}/members/${heir.name}`);
    return key?.value.includes('"timeline"');
  });
  const promoted = logMark(stray);
  // Its daemon would stop it before it has answered.
  stray.pause();
  await stray.query('SELECT pg_promote()').finally(() => stray.resume());
  await logged(stray, promoted, /not starting PostgreSQL: timeline 2 is not an ancestor/);
  await replicates(leader, heir);
  await stray.stop();
  const again = logMark(stray);
  await stray.start();
  await logged(stray, again, /not starting PostgreSQL: timeline 2 is not an ancestor/);
  heir.pause();
  try {
    await leader.stop(DEADLINE_MS);
    await logged(
      stray,
      again,
      /while there is no leader: this server was promoted to timeline 2 without/,
    );
  } finally {
    heir.resume();
  }
  expect((await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS })).name).toBe(heir.name);
  expect(await heir.query('SELECT id FROM probe')).toEqual([{ id: 1 }]);
  expect(stray.postmaster()).toBeUndefined();
}, 240_000);
