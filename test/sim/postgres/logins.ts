/** What makes new logins to the simulated servers fail while their open sessions work, and the daemon's trials. */
import type { Clock } from '../../../src/base/clock.ts';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { type LoginTrial, LoginWatch } from '../../../src/postgres/probe/login-watch.ts';
import type { Machine } from '../world.ts';
import { processOf } from './facts.ts';
import type { WalRecord } from './wal.ts';

const LOGIN_MS = 10;

/** `catalog` is replicated, and so shared by all members. The others are damage to one machine. */
export type LoginFault = 'catalog' | 'files' | 'shared-memory';

/** As ALTER ROLE ALL SET session_preload_libraries, and its RESET. */
export interface CatalogChange {
  readonly broken: WalRecord;
  repaired: WalRecord | null;
}

export class Logins {
  /** The daemon tries logins. Only a login fault turns that on, so that other schedules keep their order of events. */
  watched = false;
  /** The daemon is of a release that neither tries logins nor reports them. */
  earlierRelease = false;
  catalog: CatalogChange | null = null;
  lacksFile = false;
  /** The postmaster that has lost its shared memory files; null: none has. */
  lostSharedMemory: number | null = null;
  /** Why the daemon's latest trial failed; null: it did not. */
  lastTrial: LoginFault | null = null;
  readonly #machine: () => Machine;

  constructor(machine: () => Machine) {
    this.#machine = machine;
  }

  /** Why a new login would fail now; null: it would work. */
  get fault(): LoginFault | null {
    if (this.lostSharedMemory === this.#machine().server.generation) return 'shared-memory';
    if (this.lacksFile) return 'files';
    if (this.catalog === null || !this.#hasReplayed(this.catalog.broken)) return null;
    const { repaired } = this.catalog;
    return repaired !== null && this.#hasReplayed(repaired) ? null : 'catalog';
  }

  /** Logins fail, or the daemon has not yet noticed that they work again. */
  get troubled(): boolean {
    return this.fault !== null || this.lastTrial !== null;
  }

  #hasReplayed(record: WalRecord): boolean {
    const { server, disk } = this.#machine();
    server.replication.advance();
    return disk.wal.holds(record) && server.replay.position.end >= record.end;
  }
}

/** Returns a function that adds the results of the daemon's real `LoginWatch` to a look at the server. */
export function watchLogins(
  machine: Machine,
  clock: Clock,
  wake: (why: string) => void,
): (facts: PostgresFacts) => PostgresFacts {
  const { server } = machine;
  const { logins } = server;
  const current = () =>
    server.alive && logins.watched && !logins.earlierRelease ? processOf(server) : null;
  const trial: LoginTrial = {
    async run() {
      await clock.wait(LOGIN_MS);
      logins.lastTrial = server.accepts ? logins.fault : null;
      if (logins.lastTrial === null) return server.accepts ? 'worked' : null;
      const broken = logins.lastTrial === 'shared-memory' ? 'shared-memory' : 'files';
      return { user: 'postgres', sqlState: '58P01', error: `${logins.lastTrial} fault`, broken };
    },
    cancel() {
      logins.lastTrial = null;
    },
  };
  const suspension = {
    get active() {
      return server.suspended;
    },
  };
  const watch = new LoginWatch({ clock, postmaster: { current }, suspension }, trial, wake);
  return (facts) => {
    const postmaster = current();
    if (postmaster === null) return facts;
    watch.follow(postmaster);
    return { ...facts, ...watch.facts };
  };
}
