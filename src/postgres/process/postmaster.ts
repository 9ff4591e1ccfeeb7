/**
 * Finds, starts and adopts the postmaster. It is identified by pid and start time, because in a container the pid in a
 * stale postmaster.pid soon belongs to another process.
 */

import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { execa } from 'execa';
import { showMemoryOf } from '../../base/core-dumps.ts';
import { messageOf, orElse } from '../../base/errors.ts';
import { isMissing } from '../../base/files.ts';
import { identify, isAlive, type ProcessIdentity, readProcess } from '../../base/proc.ts';
import type { PostmasterProcess } from '../../core/model/model.ts';
import { startLogRelay } from '../damage/log-relay.ts';
import { lowerPriority } from '../exec/priority.ts';
import { serverEnvironment } from '../exec/run.ts';
import type { Places } from '../options.ts';
import { PostgresError } from '../postgres.ts';
import type { Instance } from './instance.ts';

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface Started {
  readonly identity: ProcessIdentity;
  /** Settles when the process has ended; never rejects. */
  readonly exited: Promise<Exit>;
}

/** Parses the first line of postmaster.pid. Returns null if it is not a pid. */
export function pidOf(text: string): number | null {
  // In single-user mode the server writes its pid negated.
  const pid = Math.abs(Number.parseInt(text, 10));
  return Number.isInteger(pid) && pid > 0 ? pid : null;
}

export class Postmaster {
  readonly #places: Places;
  readonly #instance: Instance;
  readonly #onExit: (why: string) => void;
  readonly #onFound: (pid: number) => void;
  #known: { readonly identity: ProcessIdentity; readonly adopted: boolean } | null = null;
  /** The adopted postmaster's port, from postmaster.pid. */
  #port: number | null = null;

  /** @param onFound called for each postmaster that this run of the daemon did not start */
  constructor(
    places: Places,
    instance: Instance,
    onExit: (why: string) => void,
    onFound: (pid: number) => void = () => undefined,
  ) {
    this.#places = places;
    this.#instance = instance;
    this.#onExit = onExit;
    this.#onFound = onFound;
  }

  /** Returns the known postmaster, else the one in postmaster.pid, else one that runs in the data directory. */
  async find(): Promise<PostmasterProcess> {
    const known = this.#alive();
    if (known !== null) return known;
    let text = '';
    try {
      text = await readFile(this.#places.postmasterPid, 'utf8');
    } catch (error) {
      if (!isMissing(error)) return { kind: 'unknown', why: messageOf(error) };
    }
    this.#instance.learnDirectory(this.#places.dataDir);
    this.#adopt(text);
    return this.#alive() ?? { kind: 'none' };
  }

  /** Returns the known postmaster if it is alive. Does not touch the disk. */
  current(): ProcessIdentity | null {
    const alive = this.#alive();
    return alive?.kind === 'alive' ? { pid: alive.pid, startTicks: alive.startTicks } : null;
  }

  /**
   * The port of an adopted postmaster, which may differ from the configured one. If null, the configured port applies.
   */
  get port(): number | null {
    return this.#known?.adopted ? this.#port : null;
  }

  /** A synchronous {@link find}, for callers that cannot wait. */
  findSync(): ProcessIdentity | null {
    const known = this.current();
    if (known !== null) return known;
    this.#instance.learnDirectory(this.#places.dataDir);
    // Without the file, the postmaster is searched for among the processes.
    this.#adopt(orElse(() => readFileSync(this.#places.postmasterPid, 'utf8'), ''));
    return this.current();
  }

  /**
   * Starts a postmaster that outlives the daemon. It writes to the daemon's output, so that in a container the server's
   * log is the container's log.
   * @throws PostgresError it could not be executed
   */
  start(file: string, args: readonly string[]): Started {
    const relay = startLogRelay(this.#places);
    const child = execa(file, [...args], {
      detached: true,
      cleanup: false,
      stdin: 'ignore',
      stdout: 'inherit',
      stderr: relay ?? 'inherit',
      buffer: false,
      reject: false,
      extendEnv: false,
      env: postmasterEnvironment(),
    });
    relay?.destroy();
    const exited = child.then(
      (result) => ({ code: result.exitCode ?? null, signal: result.signal ?? null }),
      () => ({ code: null, signal: null }),
    ) as Promise<Exit>;
    const identity = child.pid === undefined ? null : identify(child.pid);
    if (child.pid === undefined) throw new PostgresError(`${file} could not be started`);
    lowerPriority(child.pid);
    showMemoryOf(child.pid);
    child.nodeChildProcess.unref();
    // If the process has already exited, an identity that matches no process represents it correctly.
    const own = identity ?? { pid: child.pid, startTicks: -1 };
    this.#known = { identity: own, adopted: false };
    exited
      .then((exit) => this.#onExit(`postmaster ${own.pid} ended${describeExit(exit)}`))
      .catch(() => undefined);
    return { identity: own, exited };
  }

  #alive(): PostmasterProcess | null {
    if (this.#known === null || !isAlive(this.#known.identity)) return null;
    return { kind: 'alive', ...this.#known.identity, adopted: this.#known.adopted };
  }

  #adopt(pidFile: string): void {
    const pid = pidOf(pidFile);
    const named = pid === null ? null : this.#postmasterAt(pid);
    const found = named ?? this.#instance.findPostmaster();
    if (found === null) return;
    this.#known = { identity: found, adopted: true };
    // In single-user mode, as under initdb and pg_rewind, the file names a port but nothing listens on it.
    const listens = named !== null && !pidFile.startsWith('-');
    const port = listens ? Number(pidFile.split('\n')[3]) : Number.NaN;
    this.#port = port > 0 ? port : null;
    this.#onFound(found.pid);
  }

  /** Returns the process if it is a server in this data directory and not the child of one. */
  #postmasterAt(pid: number): ProcessIdentity | null {
    const entry = readProcess(pid);
    if (entry === null || !this.#instance.isServerCommand(entry)) return null;
    if (!this.#instance.runsInDataDirectory(pid)) return null;
    const parent = readProcess(entry.parent);
    const isChild =
      parent !== null &&
      this.#instance.isServerCommand(parent) &&
      this.#instance.runsInDataDirectory(parent.pid);
    return isChild ? null : { pid, startTicks: entry.startTicks };
  }
}

/** As with Patroni, PG_MALLOC_ARENA_MAX is PostgreSQL's MALLOC_ARENA_MAX; empty means glibc's default. */
function postmasterEnvironment(): Record<string, string> {
  const { PG_MALLOC_ARENA_MAX: own, MALLOC_ARENA_MAX: inherited, ...others } = serverEnvironment();
  const arenas = own ?? inherited;
  return arenas ? { ...others, MALLOC_ARENA_MAX: arenas } : others;
}

export function describeExit(exit: Exit): string {
  if (exit.signal !== null) return ` by ${exit.signal}`;
  return exit.code === null ? '' : ` with exit code ${exit.code}`;
}
