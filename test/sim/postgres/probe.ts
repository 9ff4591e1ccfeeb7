/**
 * A look at the simulated server as `src/postgres/probe/probe.ts` takes it: how long it waits for what gives
 * no answer, and what it makes of that. What there is to see otherwise is in facts.ts.
 */
import type { Clock } from '../../../src/base/clock.ts';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { hasStandbyData } from '../../../src/core/replica/identity.ts';
import { type Postgres, PostgresError } from '../../../src/postgres/postgres.ts';
import { DiskProbe } from '../../../src/postgres/probe/disk-probe.ts';
import type { Random } from '../random.ts';
import { stillAfter } from '../waiting.ts';
import type { Machine } from '../world.ts';
import { factsOf } from './facts.ts';

/** As the real one waits: for the data directory, an answer, and a connection to be taken, ms. */
const DISK_MS = 1500;
const SQL_MS = 2300;
const KNOCK_MS = 2000;
/** From one knock that was heard to the next, ms. */
const KNOCK_EVERY_MS = 4000;
/** For one question on the kept session, and for standby.signal to be on the disk, ms; and from look to look. */
export const ASK_MS = 2000;
const ANSWER_STEP_MS = 20;
/** For one file to be read, ms. */
const FILE_MS = 2000;
/** From look to look at what does not answer, ms. */
const STEP_MS = 50;

const NOT_SEARCHED = { searchWalEnd: false, working: false };

/** Null: a sign of life. */
type Silent = string | null;

export class SimLooker {
  readonly #machine: Machine;
  readonly #clock: Clock;
  readonly #chance: Random;
  readonly #probe: DiskProbe;
  /** Postmaster with which a session is kept; 0: with none. */
  #session = 0;
  #knockedAt = Number.NEGATIVE_INFINITY;
  #knocking: Promise<Silent> | null = null;
  /** The server was seen to take writes, at least once. */
  sawPrimary = false;
  /** Since when a look at the data directory has been without an end. */
  #diskSince: number | null = null;

  constructor(machine: Machine, clock: Clock, chance: Random) {
    this.#machine = machine;
    this.#clock = clock;
    this.#chance = chance;
    this.#probe = new DiskProbe(clock, () => this.written());
  }

  async look(ask: {
    readonly searchWalEnd: boolean;
    readonly working: boolean;
  }): Promise<PostgresFacts> {
    await this.#clock.wait(this.#chance.between(1, 6));
    const { server, disk } = this.#machine;
    if (server.suspended) {
      const sql = { known: false, why: 'PostgreSQL is suspended' } as const;
      return { ...factsOf(this.#machine, ask), sql, ready: 'no answer' };
    }
    if (!server.deaf && disk.hangs === null) {
      this.#diskSince = null;
      return this.#heard(factsOf(this.#machine, ask), null, true);
    }
    const [silent, readable] = await Promise.all([this.#listen(), this.#readable()]);
    return this.#heard(factsOf(this.#machine, ask), silent, readable);
  }

  /** Without the server. */
  async standsBy(): Promise<boolean> {
    await this.#clock.wait(1);
    const { disk } = this.#machine;
    return disk.hangs !== 'all' && hasStandbyData(factsOf(this.#machine, NOT_SEARCHED));
  }

  /** @throws PostgresError there is no such file */
  async history(timeline: number): ReturnType<Postgres['history']> {
    await this.#clock.wait(1);
    const until = this.#clock.now() + FILE_MS;
    while (this.#machine.disk.hangs === 'all') {
      if (this.#clock.now() >= until) throw new PostgresError('a history: no answer in time');
      await this.#clock.wait(STEP_MS);
    }
    if (timeline <= 1) return { entries: [], writtenAt: null };
    const history = this.#machine.disk.histories.get(timeline);
    if (history === undefined) throw new PostgresError(`${timeline}.history is not in pg_wal`);
    return { entries: history.entries, writtenAt: this.#clock.wall() };
  }

  /** @throws PostgresError the server does not answer; or, where it is `written`, its disk does not */
  async answers(what: string, written = false): Promise<void> {
    const { server, disk } = this.#machine;
    const silent = (): boolean => server.hung || (written && disk.hangs !== null);
    if (await stillAfter(this.#clock, ANSWER_STEP_MS, ASK_MS, silent))
      throw new PostgresError(`${what}: no answer in time`);
  }

  /** One round trip on the daemon's session. @throws PostgresError */
  async query(what: string): Promise<void> {
    await this.#clock.wait(1);
    await this.answers(what);
    if (!this.#machine.server.alive) throw new PostgresError(`${what}: PostgreSQL does not run`);
  }

  /** Until what is written reaches the disk: as long as it takes, as with the real files. */
  async written(): Promise<void> {
    const { disk } = this.#machine;
    await stillAfter(this.#clock, STEP_MS, Number.POSITIVE_INFINITY, () => disk.hangs !== null);
  }

  #heard(facts: PostgresFacts, silent: Silent, readable: boolean): PostgresFacts {
    const { server } = this.#machine;
    const mute = silent !== null && this.#session !== server.generation;
    const sql = mute ? ({ known: false, why: 'no answer in time' } as const) : facts.sql;
    if (sql.known && !server.deaf) this.#session = server.generation;
    const began = [this.#diskSince, this.#probe.pendingSince].filter((at) => at !== null);
    if (sql.known && !sql.value.inRecovery) this.sawPrimary = true;
    if (sql.known) this.#probe.startIfDue(sql.value.inRecovery ? 0 : undefined);
    if (silent === null && began.length === 0 && readable) return facts;
    const seen: PostgresFacts = {
      ...facts,
      sql,
      ...(silent === null || !server.alive ? {} : { silent }),
      ...(began.length === 0 ? {} : { diskPendingSince: Math.min(...began) }),
      ready: mute ? 'no answer' : facts.ready,
    };
    return readable ? seen : unreadable(seen);
  }

  async #listen(): Promise<Silent> {
    const { server } = this.#machine;
    const { generation } = server;
    const kept = this.#session === generation;
    if (server.hung || !kept) {
      const mute = (): boolean => server.hung || (server.postmasterStopped && !kept);
      if (!(await this.#while(generation, mute, SQL_MS))) return null;
      // What has not answered in time would answer the next question.
      this.#session = 0;
      return 'it answers nothing';
    }
    // As in the real probe, concurrent observations share one ping.
    this.#knocking ??= this.#knock(generation).finally(() => {
      this.#knocking = null;
    });
    return this.#knocking;
  }

  async #knock(generation: number): Promise<Silent> {
    const { server } = this.#machine;
    if (this.#clock.now() - this.#knockedAt < KNOCK_EVERY_MS || !server.deaf) return null;
    this.#knockedAt = this.#clock.now();
    if (!(await this.#while(generation, () => server.deaf, KNOCK_MS))) return null;
    this.#knockedAt = Number.NEGATIVE_INFINITY;
    return 'it takes no connections';
  }

  async #readable(): Promise<boolean> {
    const { disk, server } = this.#machine;
    if (disk.hangs !== 'all') return true;
    this.#diskSince ??= this.#clock.now();
    const { generation } = server;
    if (await this.#while(generation, () => disk.hangs === 'all', DISK_MS)) return false;
    this.#diskSince = null;
    return true;
  }

  /** It went on like that for so long. */
  #while(generation: number, holds: () => boolean, ms: number): Promise<boolean> {
    const { server } = this.#machine;
    const same = (): boolean => holds() && server.generation === generation;
    return stillAfter(this.#clock, STEP_MS, ms, same);
  }
}

/** The data directory says nothing, and who is not known to run may run. */
function unreadable(facts: PostgresFacts): PostgresFacts {
  const why = 'data directory: no answer in time';
  const { postmaster, sql } = facts;
  return {
    ...facts,
    dataDirectory: { kind: 'unreadable', why, late: true },
    standbySignal: false,
    postmaster: postmaster.kind === 'alive' ? postmaster : { kind: 'unknown', why },
    orphans: 0,
    control: sql.known ? facts.control : { known: false, why },
    interrupted: null,
    incarnation: null,
    walEnd: { known: false, why },
  };
}
