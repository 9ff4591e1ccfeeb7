/** A planned hand-over to a member that cannot be promoted, beside one that lacks its end (rule F4). */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, expect, it } from 'vitest';
import { Cluster, Lab, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 60_000;
const lab = Lab.open();
afterAll(() => lab.close());

it('the former leader is waited for, and nothing is lost', async () => {
  // Time enough for a daemon and its PostgreSQL to start on a busy machine.
  const cluster = await Cluster.create(lab, { scope: 'unmet', haproxy: false, dcs: { ttl: 60 } });
  for (const node of cluster.nodes) {
    const script = 'while test -e "$0/hold"; do sleep 0.05; done; test ! -e "$0/veto"';
    node.configure({ postgresql: { pre_promote: `sh -c '${script}' '${node.folder}'` } });
  }
  await cluster.startDaemons();
  const old = await cluster.healthy(DEADLINE_MS);
  const [heir, behind] = cluster.others(old.name);
  if (heir === undefined || behind === undefined) throw new Error('there are no two other nodes');
  for (const file of ['hold', 'veto']) writeFileSync(`${heir.folder}/${file}`, '');
  const [receiver] = await behind.query<{ pid: number }>('SELECT pid FROM pg_stat_wal_receiver');
  if (receiver === undefined) throw new Error(`${behind.name} does not stream`);
  process.kill(receiver.pid, 'SIGSTOP');
  try {
    await old.query('CREATE TABLE kept AS SELECT 1 AS n');
    expect((await old.stop(30_000)).code).toBe(0);
    // Refused any sooner, the leaving daemon's word of this election is that of a store before a restore (docs/guide/known-limits.md, Open 14).
    await waitFor('the election to be known', DEADLINE_MS, () =>
      readFileSync(behind.log, 'utf8').includes(`following a leader (${heir.name})`),
    );
    rmSync(`${heir.folder}/hold`);
    const word = await waitFor('the word of the member that is behind', DEADLINE_MS, () =>
      /no member has been promoted since|acquiring the leader key for/
        .exec(readFileSync(behind.log, 'utf8'))
        ?.at(0),
    );
    expect(word).toBe('no member has been promoted since');
    await old.start();
    expect((await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS })).name).toBe(old.name);
    expect(await old.query('SELECT n FROM kept')).toEqual([{ n: 1 }]);
  } finally {
    process.kill(receiver.pid, 'SIGCONT');
  }
}, 240_000);
