/** The old primary's side of a switchover (rule F4; field D8, D27, D28, D64, D68). */
import { describe, expect, it } from 'vitest';
import { TimeoutError } from '../../../src/base/clock.ts';
import type { Handover, Upstream, UpstreamFacts, WalPoint } from '../../../src/core/model/model.ts';
import { Jobs, reportStage } from '../../../src/ha/act/jobs.ts';
import { type SwitchoverOptions, switchOver } from '../../../src/ha/act/switchover.ts';
import { PostgresError } from '../../../src/postgres/postgres.ts';
import type { StatusContent } from '../../../src/store/codec/codecs.ts';
import { StoreUnavailable } from '../../../src/store/keyvalue.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const END: WalPoint = { timeline: 1, lsn: 9000 };
const upstream = (name: string): Upstream => ({ name, host: name, port: 5432 });

/** A primary to be stopped, and standbys whose LSNs the test sets. */
class Scene {
  readonly clock = new ManualClock();
  readonly done: string[] = [];
  readonly positions: Record<string, number> = {};
  marker: Omit<Handover, 'modRevision'> | null = null;
  status: StatusContent | null = null;
  checkpoint: () => Promise<void> = async () => undefined;
  resign: () => Promise<boolean> = async () => true;
  restartpoint: () => Promise<void> = async () => undefined;
  walBytes = 0;
  protectedSlots: Record<string, string> = {};
  cleanEnd = true;
  /** The LSN of every streaming standby before the stop. */
  written = 0;
  /** How the stop fails after the shutdown checkpoint. */
  stopFails = false;
  /** Gives no answer after the stop. */
  hangs: string | null = null;
  stranger: Partial<UpstreamFacts> = {};
  awaitArchiver: (() => boolean) | undefined;
  held: (() => boolean) | undefined;

  run(change: Partial<SwitchoverOptions> = {}): Promise<string> {
    const postgres = {
      checkpoint: async () => {
        this.done.push('checkpoint');
        await this.checkpoint();
      },
      protectedSlots: async () => ({ ...this.protectedSlots }),
      walSinceCheckpoint: async () => this.walBytes,
      restartpointOn: async ({ name }: Upstream) => {
        this.done.push(`restartpoint ${name}`);
        await this.restartpoint();
      },
      stop: async (
        mode: string,
        options: {
          becomeStandby: boolean;
          onShutDown?: (end: WalPoint) => void;
          awaitArchiver?: () => boolean;
          holdSenders?: () => boolean;
        },
      ) => {
        this.done.push(`stop ${mode}${options.becomeStandby ? ', to be a standby' : ''}`);
        this.awaitArchiver = options.awaitArchiver;
        this.held = options.holdSenders;
        if (this.cleanEnd) options.onShutDown?.(END);
        if (this.stopFails) throw new PostgresError('PostgreSQL did not stop in 5000 ms');
      },
      observe: async () =>
        given.running(given.primarySql({ currentLsn: this.written, timeline: END.timeline })),
      askUpstream: async ({ name }: Upstream) => {
        if (name === this.hangs && this.done.length > 1) await new Promise(() => undefined);
        const lsn = this.positions[name];
        if (lsn === undefined) throw new PostgresError('no answer');
        return given.upstream({
          name,
          lsn,
          inRecovery: true,
          timeline: END.timeline,
          ...this.stranger,
        });
      },
    };
    const lease = {
      resign: async (marker: Omit<Handover, 'modRevision'>, status: StatusContent | null) => {
        this.done.push('resign');
        this.marker = marker;
        this.status = status;
        return this.resign();
      },
    };
    return switchOver(
      {
        clock: this.clock,
        postgres: postgres as unknown as SwitchoverOptions['postgres'],
        lease: lease as unknown as SwitchoverOptions['lease'],
        name: 'n1',
        candidates: [upstream('n2'), upstream('n3')],
        latecomers: async () => [],
        priorityOf: () => 1,
        named: null,
        canWait: false,
        patienceMs: 10_000,
        stopTimeoutMs: 60_000,
        beforeStop: async () => undefined,
        systemIdentifier: given.SYSTEM,
        kept: () => ({ slots: { n1: 8000, n2: 7000 }, retainSlots: ['n2', 'n4'] }),
        log: () => undefined,
        ...change,
      },
      () => undefined,
    );
  }

  /** Runs all timers that are due. */
  async pass(ms: number): Promise<void> {
    for (let gone = 0; gone <= ms; gone += 20) {
      for (let turn = 0; turn < 12; turn += 1)
        await new Promise((resolve) => setImmediate(resolve));
      this.clock.advance(20);
    }
  }
}

describe('a switchover of a busy primary', () => {
  it('can be cancelled during its last checkpoint', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn;
    scene.walBytes = 2 ** 20;
    const whyCancelled = () => (scene.done.lastIndexOf('checkpoint') > 0 ? 'of a pause' : null);
    await expect(scene.run({ canWait: true, whyCancelled })).rejects.toThrow('nothing was stopped');
  });

  it.each(['ends', 'hangs'])(
    'writes dirty buffers first, and goes on when that %s',
    async (how) => {
      const scene = new Scene();
      const work = (): Promise<void> =>
        how === 'ends' ? Promise.resolve() : new Promise(() => undefined);
      scene.positions.n2 = END.lsn;
      scene.walBytes = 2 ** 20;
      scene.restartpoint = work;
      const pausePoolers = async (): Promise<void> => {
        scene.done.push('pause');
        scene.checkpoint = work;
      };
      const run = scene.run({ canWait: true, pausePoolers });
      await scene.pass(how === 'ends' ? 0 : 11_100);
      expect(scene.done).toEqual([
        'checkpoint',
        'restartpoint n2',
        'restartpoint n3',
        'pause',
        'checkpoint',
        'checkpoint',
        'stop fast, to be a standby',
        'resign',
      ]);
      await run;
    },
  );
});

describe('a switchover', () => {
  it.each([
    ['created', 'feed'],
    ['changed', 'known'],
  ])('stops nothing if a consumer has %s a slot during the preparation', async (event, name) => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn;
    scene.protectedSlots = { known: '5 pgoutput' };
    const pausePoolers = async (): Promise<void> => {
      scene.protectedSlots[name] = '5 pgoutput two_phase';
    };
    await expect(scene.run({ canWait: true, pausePoolers })).rejects.toThrow(
      `slot ${name} was just ${event}`,
    );
    expect(scene.done).toEqual(['checkpoint']);
  });

  it('checkpoints while serving, stops, and releases the key with the shutdown LSN', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn;
    expect(await scene.run()).toBe('released the lease; n2 has received all WAL');
    expect(scene.done).toEqual(['checkpoint', 'stop fast, to be a standby', 'resign']);
    expect(scene.marker).toMatchObject({ leader: 'n1', floorLsn: END.lsn, candidate: 'n2' });
  });

  it('leaves the slots of members that are away in /status: a Patroni drops all others', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn;
    await scene.run();
    expect(scene.status).toEqual({
      optime: END.lsn,
      slots: { n1: END.lsn, n2: 7000 },
      retainSlots: ['n2', 'n4'],
    });
  });

  it('D27: names the standby with the shutdown checkpoint, not the one that was ahead before', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn - 1;
    scene.positions.n3 = END.lsn;
    await scene.run();
    expect(scene.marker?.candidate).toBe('n3');
  });

  it.each([
    [60, 'n4'],
    [1000, 'n3'],
  ])('the highest priority catches up %i ms after the others: %s is named', async (ms, named) => {
    const scene = new Scene();
    Object.assign(scene.positions, { n2: END.lsn, n3: END.lsn, n4: END.lsn - 1 });
    const candidates = ['n2', 'n3', 'n4'].map(upstream);
    const done = scene.run({ candidates, priorityOf: (name) => Number(name[1]) });
    await scene.pass(ms);
    scene.positions.n4 = END.lsn;
    await scene.pass(40);
    await done;
    expect(scene.marker?.candidate).toBe(named);
  });

  it('D28: keeps the lease when the named candidate misses the shutdown checkpoint', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn - 1;
    scene.positions.n3 = END.lsn;
    const failed = scene.run({ candidates: [upstream('n2')], named: 'n2' }).catch(String);
    await scene.pass(12_000);
    expect(await failed).toContain('keeping the lease');
    expect(scene.done).not.toContain('resign');
  });

  it('waits for a candidate that is nearly there', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn - 1;
    const work = scene.run();
    await scene.pass(200);
    scene.positions.n2 = END.lsn;
    await scene.pass(200);
    expect(await work).toContain('n2 has received all WAL');
  });

  it('waits for a slow candidate for as long as it receives WAL', async () => {
    const scene = new Scene();
    scene.written = END.lsn - 10;
    const work = scene.run({ canWait: true, patienceMs: 1000 }).catch(String);
    for (let left = 20; left >= 0; left -= 1) {
      scene.positions.n2 = END.lsn - left;
      await scene.pass(400);
    }
    expect(await work).toContain('n2 has received all WAL');
  });

  it.each([
    ['after the release', true, END.lsn, false],
    ['when clients need this node', false, END.lsn, true],
    ['after a failure', false, END.lsn - 1, false],
  ])('waits for the archiver %s: %s', async (_when, expected, lsn, needed) => {
    const scene = new Scene();
    scene.positions.n2 = lsn;
    const work = scene.run({ isNeeded: () => needed }).catch(String);
    await scene.pass(2000);
    await work;
    expect(scene.awaitArchiver?.()).toBe(expected);
  });

  it('stops nothing when the checkpoint outlasts the limit of the operator', async () => {
    const scene = new Scene();
    scene.checkpoint = () => scene.clock.wait(1000);
    scene.positions.n2 = END.lsn;
    const work = scene.run({ canWait: true, checkpointLimitMs: 500 }).catch(String);
    await scene.pass(1200);
    expect(await work).toContain('exceeded tenure.stop_timeout');
    expect(scene.done).toEqual(['checkpoint']);
  });

  it('queries candidates independently, so that a hung one delays no other', async () => {
    const scene = new Scene();
    scene.positions.n3 = END.lsn - 1;
    scene.hangs = 'n2';
    const work = scene.run();
    await scene.pass(200);
    scene.positions.n3 = END.lsn;
    await scene.pass(100);
    expect(scene.done).toContain('resign');
    expect(await work).toContain('n3 has received all WAL');
  });

  it('D8: stops the primary before writing to etcd, so a failed write leaves no primary', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn;
    scene.resign = () => Promise.reject(new StoreUnavailable('no endpoint answers', true));
    await expect(scene.run()).rejects.toThrow('no endpoint answers');
    expect(scene.done).toEqual(['checkpoint', 'stop fast, to be a standby', 'resign']);
  });

  it('stops nothing while the checkpoint stalls, unless the stop is urgent', async () => {
    const scene = new Scene();
    scene.positions.n2 = END.lsn;
    const cause = new TimeoutError('no answer in 60000 ms');
    scene.checkpoint = () => {
      scene.clock.advance(60_000);
      return Promise.reject(new PostgresError('checkpoint', { cause }));
    };
    const beforeStop = async () => void scene.done.push('before_stop');
    const refused = scene.run({ canWait: true, beforeStop });
    await expect(refused).rejects.toThrow('nothing was stopped: retry');
    expect(scene.done).toEqual(['checkpoint']);
    expect(await scene.run()).toContain('released');
    scene.checkpoint = () => Promise.reject(new PostgresError('checkpoint', { cause }));
    expect(await scene.run({ canWait: true })).toContain('released');
  });

  it('stops nothing when no candidate has caught up', async () => {
    const scene = new Scene();
    scene.written = END.lsn - 1;
    scene.positions.n2 = END.lsn - 2;
    const refused = scene.run({ canWait: true }).catch(String);
    await scene.pass(12_000);
    expect(await refused).toContain('nothing was stopped: n2 has not caught up: it is at 0/2326');
    expect(await refused).toContain('could not query n3: no answer');
    expect(scene.done).toEqual(['checkpoint']);
    // An urgent stop, as at the daemon's exit, proceeds: a candidate may still catch up.
    scene.positions.n2 = END.lsn;
    expect(await scene.run()).toContain('released');
  });

  it('D68: waits for its own checkpoint, regardless of any other', async () => {
    const scene = new Scene();
    const waiting: (() => void)[] = [];
    scene.checkpoint = () => new Promise((resolve) => waiting.push(resolve));
    scene.positions.n2 = END.lsn;
    const other = scene.checkpoint();
    const work = scene.run();
    waiting[0]?.();
    await other;
    await scene.pass(100);
    expect(scene.done).toEqual(['checkpoint']);
    waiting[1]?.();
    await scene.pass(100);
    expect(await work).toContain('released');
  });

  it('keeps the lease without a clean shutdown, because the shutdown LSN is unknown', async () => {
    const scene = new Scene();
    scene.cleanEnd = false;
    await expect(scene.run()).rejects.toThrow('without a clean shutdown');
    expect(scene.done).not.toContain('resign');
    expect(scene.held?.()).toBe(false);
  });

  it('S1: a failed stop leaves no release running, because the server may be started again', async () => {
    const scene = new Scene();
    scene.stopFails = true;
    scene.positions.n2 = END.lsn - 1;
    const failed = scene.run({ candidates: [upstream('n2')] }).then(
      () => '',
      (error: unknown) => {
        // Started again in place, it streams to the candidate.
        scene.positions.n2 = END.lsn + 1000;
        return String(error);
      },
    );
    await scene.pass(12_000);
    expect(await failed).toContain('did not stop');
    expect(scene.done).not.toContain('resign');
  });

  it('S6: a higher LSN on another timeline or in another cluster does not count', async () => {
    for (const stranger of [{ timeline: 7 }, { systemIdentifier: '1' }]) {
      const scene = new Scene();
      scene.positions.n2 = END.lsn + 1000;
      scene.stranger = stranger;
      const failed = scene.run({ candidates: [upstream('n2')] }).catch(String);
      await scene.pass(12_000);
      expect(await failed).toContain('keeping the lease');
    }
  });

  it('F4: keeps the walsenders until a candidate has the shutdown checkpoint', async () => {
    const scene = new Scene();
    const work = scene.run();
    await scene.pass(200);
    expect(scene.held?.()).toBe(true);
    scene.positions.n2 = END.lsn;
    await scene.pass(100);
    await work;
    expect(scene.held?.()).toBe(false);
  });

  it('releases the key with the shutdown LSN when there is no other member', async () => {
    const scene = new Scene();
    await scene.run({ candidates: [] });
    expect(scene.marker).toMatchObject({ floorLsn: END.lsn, candidate: null });
  });

  it.each([
    [END.lsn, 'n2 has received all WAL'],
    [END.lsn - 1, 'keeping the lease'],
  ])('queries a member that joined during the stop, at %i: %s', async (lsn, outcome) => {
    const scene = new Scene();
    scene.positions.n2 = lsn;
    const latecomers = async () =>
      scene.done.includes('stop fast, to be a standby') ? [upstream('n2')] : [];
    const done = scene.run({ candidates: [], latecomers }).catch(String);
    await scene.pass(12_000);
    expect(await done).toContain(outcome);
    expect(scene.done.includes('resign')).toBe(lsn === END.lsn);
  });
});

describe('jobs', () => {
  it('D64: a second demotion cannot begin while one is in progress', async () => {
    const jobs = new Jobs(new ManualClock(), () => undefined);
    let end: (why: string) => void = () => undefined;
    const begun: string[] = [];
    jobs.begin(
      { kind: 'handover', candidates: ['n2'], named: null, request: null, thenStandby: true },
      () => {
        begun.push('handover');
        return new Promise((resolve) => {
          end = resolve;
        });
      },
    );
    const second = (): void =>
      jobs.begin({ kind: 'stop', mode: 'immediate', becomeStandby: true }, async () => {
        begun.push('stop');
        return '';
      });
    expect(second).toThrow('handover is in progress, stop cannot begin');
    end('released');
    await jobs.idle();
    second();
    expect(begun).toEqual(['handover', 'stop']);
  });

  it('report when PostgreSQL began to refuse clients', () => {
    const clock = new ManualClock();
    const told: (number | undefined)[] = [];
    const jobs = new Jobs(
      clock,
      () => undefined,
      () => told.push(jobs.state?.stoppingSince),
    );
    jobs.begin(
      { kind: 'restart', as: 'primary', upstream: null, timeoutMs: null, request: null },
      async (progress) => {
        reportStage(progress, 'before-stop');
        clock.advance(40);
        reportStage(progress, 'stopping');
        return '';
      },
    );
    expect(told).toEqual([1_000_040]);
  });
});
