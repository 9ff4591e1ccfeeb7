/** A stopped etcd member is as silent as a machine without power. An attempt's time limit outlasts each test. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { EtcdKeyValueStore } from '../../../src/store/etcd/etcd.ts';
import { Etcd, Lab, waitFor } from '../../support/lab/index.ts';

const PATIENT = { timeoutMs: 600_000, attemptMs: 600_000 };
let lab: Lab;
let etcd: Etcd;

beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab, 3);
}, 60_000);
afterAll(() => lab.close());

it.for([
  { silent: 'follower', inUse: true },
  { silent: 'leader', inUse: true },
  { silent: 'leader', inUse: false },
])(
  'reads, writes and watches past a silent $silent (in use: $inUse)',
  { timeout: 30_000 },
  async ({ silent, inUse }, { onTestFinished }) => {
    await etcd.ready();
    const leader = await etcd.leader();
    const victim = silent === 'leader' ? leader : etcd.members.find((one) => one !== leader);
    const others = etcd.members.filter((one) => one !== victim).map(({ url }) => url);
    const urls = others.toSpliced(inUse ? 0 : 1, 0, victim?.url ?? '');
    const store = new EtcdKeyValueStore({ urls }, new RealClock());
    const events: string[] = [];
    const watch = store.watch(
      '/k',
      (changes) => events.push(...changes.map(({ key }) => key)),
      (why) => events.push(why),
    );
    onTestFinished(() => {
      watch.stop();
      store.close();
      victim?.resume();
    });
    await store.range('/k', PATIENT);
    await waitFor('the watch', 10_000, () => events.includes('watch: started'));

    victim?.pause();
    await store.range('/k', PATIENT);
    await store.grant(String(Date.now()), 60, PATIENT);
    await waitFor('the watch to report a write', 10_000, async () => {
      await store.transact([], [{ put: '/k', value: 'v' }], [], PATIENT);
      return events.includes('/k');
    });
    if (inUse) expect(events).toContain('watch: moved to another etcd member');
  },
);
