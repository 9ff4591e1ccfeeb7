/** Three backup services on one in-memory etcd, with backups that end when the test says so. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import type { Work } from '../../src/backup/local-work.ts';
import { BackupService } from '../../src/backup/service.ts';
import { type BackupMark, endJob, type State, submit } from '../../src/backup/state.ts';
import { StateKey } from '../../src/backup/state-key.ts';
import { backupSchema } from '../../src/config/schema/backup.ts';
import type { ClusterView } from '../../src/core/model/model.ts';
import { awaitSetup, cancelJob } from '../../src/ctl/backup/request.ts';
import { keysOf } from '../../src/store/codec/keys.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';
import { member } from './fixtures.ts';

const NAMES = ['n1', 'n2', 'n3'];
const KEYS = keysOf('service', 'demo');
const SECTION = backupSchema.parse({ repository: '/backups', schedule: { verify: 0 } });

class Scene {
  readonly clock = new ManualClock();
  readonly store = new MemoryStore(this.clock);
  readonly key = new StateKey(this.store.client(), KEYS);
  readonly services = new Map<string, BackupService>();
  readonly events: string[] = [];
  readonly cutOff = new Set<string>();
  /** The members that believe they lead. */
  leaders = ['n1'];
  newest: BackupMark | null = null;
  problem: Error | null = null;
  upgradeId: string | undefined;
  section = SECTION;
  /** Of etcd, as the HA loop reports it. */
  revision: number | undefined;
  finish = () => {};
  onInspection = () => {};

  async begin(names = NAMES) {
    void this.store
      .client()
      .transact([], [{ put: KEYS.initialize, value: '1' }], [], { timeoutMs: 1000 });
    for (const name of names) this.start(name);
    await this.pass(10);
    return this;
  }

  start(name: string, repo: 1 | 2 = 1) {
    const service = new BackupService({
      clock: this.clock,
      log: () => undefined,
      key: new StateKey(
        this.store.client(() => (this.cutOff.has(name) ? 'lost request' : null)),
        KEYS,
        repo,
      ),
      other: () => this.services.get(repo === 1 ? `${name}/2` : name),
      work: this.#work(name),
      section: () => this.section,
      snapshot: () => ({
        name,
        role: this.leaders.includes(name) ? 'primary' : 'replica',
        state: 'running',
        cluster: {
          revision: this.revision,
          leader: { name },
          initialize: { kind: 'initialized' },
          members: NAMES.map((one) => member(one)),
        } as unknown as ClusterView,
      }),
    });
    this.services.set(repo === 1 ? name : `${name}/2`, service);
    void service.run();
  }

  #work(name: string): Work {
    const unexpected = () => Promise.reject(new Error('unexpected'));
    return {
      configure: async () => undefined,
      cleanUp: async () => undefined,
      verify: unexpected,
      serve: unexpected,
      inspect: async () => {
        this.onInspection();
        if (this.problem) throw this.problem;
        return { newest: this.newest, newestFull: this.newest, upgradeId: this.upgradeId };
      },
      backUp: ({ signal }) =>
        new Promise<BackupMark>((resolve, reject) => {
          this.events.push(`${name} starts`);
          signal.addEventListener('abort', () => reject(signal.reason));
          this.finish = () => {
            this.newest = { label: 'F', at: this.clock.now() };
            resolve(this.newest);
          };
        }).finally(() => this.events.push(`${name} ends`)),
    };
  }

  async pass(seconds: number) {
    for (let step = 0; step < seconds * 4; step++) {
      this.clock.advance(250);
      await setImmediate();
    }
  }
}

it('runs a long backup once, also if etcd is unreachable at its end and the leader changes', async () => {
  const scene = await new Scene().begin();
  await scene.pass(200);
  scene.cutOff.add('n2');
  scene.finish();
  await scene.pass(15);
  scene.cutOff.clear();
  await scene.pass(20);
  scene.leaders = ['n3'];
  await scene.pass(100);
  expect(scene.events).toEqual(['n2 starts', 'n2 ends']);
  expect(scene.services.get('n3')?.status()).toMatchObject({ last: { label: 'F' }, running: null });
});

it("starts the second repository's job only after the first one's", async () => {
  const scene = await new Scene().begin([]);
  for (const name of NAMES) for (const repo of [1, 2] as const) scene.start(name, repo);
  await scene.pass(100);
  expect(scene.events).toEqual(['n2 starts']);
  scene.finish();
  await scene.pass(10);
  expect(scene.events).toEqual(['n2 starts', 'n2 ends', 'n2 starts']);
});

it('reports no problem of a primary that stops during an inspection', async () => {
  const scene = await new Scene().begin();
  scene.finish();
  await scene.pass(10);
  scene.onInspection = () => {
    [scene.leaders, scene.problem] = [[], new Error('the database system is shutting down')];
  };
  scene.services.get('n1')?.reload();
  await scene.pass(10);
  expect(scene.leaders).toEqual([]);
  expect(await scene.key.read()).toMatchObject({ problem: null });
});

it('stops a member that is cut off before another one takes over', async () => {
  const scene = await new Scene().begin();
  scene.cutOff.add('n2');
  await scene.pass(80);
  expect(scene.events).toEqual(['n2 starts', 'n2 ends', 'n3 starts']);
});

it('reassigns the job as soon as a killed daemon is back', async () => {
  const scene = await new Scene().begin();
  scene.cutOff.add('n2');
  scene.services.get('n2')?.close();
  await scene.pass(12);
  scene.cutOff.clear();
  scene.start('n2');
  await scene.pass(10);
  expect(scene.events).toEqual(['n2 starts', 'n2 ends', 'n3 starts']);
});

it('starts the backup again after a failover', async () => {
  const scene = await new Scene().begin();
  scene.leaders = ['n3'];
  await scene.pass(10);
  expect(scene.events).toEqual(['n2 starts', 'n2 ends', 'n1 starts']);
});

it('passes over a member that has no backup service', async () => {
  const scene = await new Scene().begin(['n1', 'n3']);
  await scene.pass(30);
  expect(scene.events).toEqual(['n3 starts']);
});

it('reports an unusable repository, and starts when it is repaired', async () => {
  const scene = new Scene();
  scene.problem = new Error('permission denied');
  await scene.begin();
  expect(scene.services.get('n3')?.status()?.backupError).toBe('permission denied');
  scene.problem = null;
  await scene.pass(20);
  expect(scene.events).toEqual(['n2 starts']);
});

it.each([
  ['until the primary has set up backups', NAMES, 20],
  ['a minute if no member sets them up', [], 60],
])('a request waits %s', async (_, names, seconds) => {
  const scene = new Scene();
  const { clock, key } = scene;
  const start = clock.now();
  const task = { clock, signal: new AbortController().signal, progress: () => undefined };
  const waited = awaitSetup(task, key).then(() => (clock.now() - start) / 1000);
  await scene.pass(20);
  await scene.begin(names);
  await scene.pass(40);
  expect(await waited).toBeGreaterThanOrEqual(seconds);
  expect(await waited).toBeLessThan(seconds + 5);
});

it('cancels a job', async () => {
  const scene = await new Scene().begin();
  await Promise.all([cancelJob(scene, scene.key), scene.pass(30)]);
  expect(scene.services.get('n1')?.status()).toMatchObject({ running: null, backupError: null });
  expect(scene.events).toEqual(['n2 starts', 'n2 ends']);
});

const submitted = (state: State, kind: 'full' | 'verify') =>
  submit(state, { id: 'old', kind, at: 0 });
const failure = { member: 'n3', onPrimary: true, interrupted: false, error: 'shutting down' };

it.each<[string, (state: State, now: number) => State]>([
  ['a backup has just failed', (state, now) => endJob(submitted(state, 'full'), now, false, 'no')],
  ['a verification was interrupted', (state) => submitted(state, 'verify')],
  [
    'a backup is about to be given up',
    (state) => ({
      ...state,
      job: { id: 'old', kind: 'full', at: 0, attempt: null, failures: [failure] },
    }),
  ],
])(
  'takes one backup after a major upgrade, although the schedule is off and %s',
  async (_, change) => {
    const scene = new Scene();
    scene.section = { ...SECTION, schedule: { ...SECTION.schedule, full: 0, incremental: 0 } };
    await scene.begin();
    scene.leaders = [];
    await scene.key.update((state) => change(state, scene.clock.wall().getTime()));
    scene.upgradeId = '7';
    scene.leaders = ['n3'];
    await scene.pass(10);
    scene.finish();
    await scene.pass(700);
    expect(scene.events).toEqual(['n1 starts', 'n1 ends']);
    expect(scene.services.get('n3')?.status()).toMatchObject({
      last: { label: 'F' },
      backupError: null,
      verificationError: null,
    });
  },
);

it('reads its key only after a watch event or a new revision of etcd', async () => {
  const scene = new Scene();
  scene.revision = 1;
  await scene.begin();
  scene.finish();
  await scene.pass(20);
  expect(scene.events).toEqual(['n2 starts', 'n2 ends']);
  const read = vi.spyOn(StateKey.prototype, 'read');
  await scene.pass(60);
  expect(read).toHaveBeenCalledTimes(0);
  scene.revision = 2;
  await scene.pass(60);
  expect(read).toHaveBeenCalledTimes(NAMES.length);
});
