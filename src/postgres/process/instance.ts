/**
 * Every process of one PostgreSQL instance, its orphans included, and how to stop them for good.
 * A backend outlives its postmaster's `kill -9` and goes on acknowledging commits (protocol 0.5),
 * so "the postmaster is gone" says nothing. Synchronous: it runs against the lease's deadline (S1).
 */
import { closeSync, openSync, statSync } from 'node:fs';
import {
  allProcesses,
  type DirectoryKey,
  directoryLife,
  hasBirthTime,
  type ProcessEntry,
  type ProcessIdentity,
  processTitle,
  readProcess,
  signalProcess,
} from '../../base/proc.ts';

/** Looks at a SIGSTOPped postmaster until it stands still, so that no fork is under way. */
const STOP_LOOKS = 200;

/** One look at all processes serves the questions that come right after each other, ms: it takes longer itself. */
const GLANCE_MS = 5;

export class Instance {
  /**
   * The data directory, and former ones while they have processes. Where the file system has no birth times, the value
   * is a descriptor that keeps the inode from being reused.
   */
  readonly #directories = new Map<DirectoryKey, number | null>();
  /** Processes once seen in the live tree, by pid: parentage is lost when the postmaster dies. */
  readonly #seen = new Map<number, number>();
  readonly #commands: ReadonlySet<string>;
  readonly #toolSessions: () => ReadonlySet<number>;
  #glance: { readonly until: number; readonly everybody: readonly ProcessEntry[] } | null = null;

  /**
   * @param commands names of the server's executable
   * @param toolSessions sessions of tools that we run now: pg_rewind starts a server of its own
   */
  constructor(commands: readonly string[], toolSessions: () => ReadonlySet<number>) {
    this.#commands = new Set(commands.map((name) => name.slice(0, 15)));
    this.#toolSessions = toolSessions;
  }

  /** Learns which directory the data directory is. Touches the disk, so not called while stopping everything. */
  learnDirectory(path: string): void {
    const key = directoryLife(path);
    try {
      if (key !== null && !this.#directories.has(key)) {
        this.#directories.set(key, null);
        if (!hasBirthTime(key)) this.#directories.set(key, openSync(path, 'r'));
      }
      if (key !== null || statSync(path, { throwIfNoEntry: false }) === undefined)
        this.#forgetUnused(key);
    } catch {
      // The disk or /proc cannot be read now, so nothing is forgotten (S4).
    }
  }

  /** A server that somebody starts later in a directory that was moved aside, to rescue rows, is not this instance. */
  #forgetUnused(current: DirectoryKey | null): void {
    const former = [...this.#directories].filter(([key]) => key !== current);
    if (former.length === 0) return;
    const servers = allProcesses().filter((entry) => this.isServerCommand(entry));
    const used = new Set(servers.map(({ pid }) => directoryLife(`/proc/${pid}/cwd`)));
    for (const [key, descriptor] of former.filter(([key]) => !used.has(key))) {
      this.#directories.delete(key);
      if (descriptor !== null) closeSync(descriptor);
    }
  }

  livesHere(pid: number): boolean {
    const key = directoryLife(`/proc/${pid}/cwd`);
    return key !== null && this.#directories.has(key);
  }

  isServerCommand(entry: ProcessEntry): boolean {
    return this.#commands.has(entry.command);
  }

  /** All processes, the postmaster's tree and everything that lives in the data directory. */
  processes(postmaster: ProcessIdentity | null): ProcessEntry[] {
    this.#glance = null;
    return this.#among(allProcesses(), postmaster);
  }

  /** Those that no postmaster is known of. */
  #leftAlone(): ProcessEntry[] {
    // Before there has been a data directory none could be known as ours.
    if (this.#directories.size === 0 && this.#seen.size === 0) return [];
    if (this.#glance === null || performance.now() > this.#glance.until) {
      const everybody = allProcesses();
      this.#glance = { until: performance.now() + GLANCE_MS, everybody };
    }
    return this.#among(this.#glance.everybody, null);
  }

  #among(everybody: readonly ProcessEntry[], postmaster: ProcessIdentity | null): ProcessEntry[] {
    const childrenOf = new Map<number, ProcessEntry[]>();
    for (const entry of everybody) {
      const siblings = childrenOf.get(entry.parent);
      if (siblings === undefined) childrenOf.set(entry.parent, [entry]);
      else siblings.push(entry);
    }
    const tools = this.#toolSessions();
    const members = new Map<number, ProcessEntry>();
    const add = (entry: ProcessEntry): void => {
      if (members.has(entry.pid)) return;
      members.set(entry.pid, entry);
      for (const child of childrenOf.get(entry.pid) ?? []) add(child);
    };
    for (const entry of everybody) {
      if (tools.has(entry.session)) continue;
      const isPostmaster =
        entry.pid === postmaster?.pid && entry.startTicks === postmaster.startTicks;
      const seen = this.#seen.get(entry.pid) === entry.startTicks;
      if (isPostmaster || seen || (this.isServerCommand(entry) && this.livesHere(entry.pid))) {
        add(entry);
      }
    }
    this.#seen.clear();
    for (const entry of members.values()) this.#seen.set(entry.pid, entry.startTicks);
    return [...members.values()];
  }

  /** Processes that have no living postmaster. */
  orphans(postmaster: ProcessIdentity | null): ProcessEntry[] {
    return postmaster === null ? this.#leftAlone() : [];
  }

  /** A server here that has server children: only a postmaster forks servers. Null: none. */
  findPostmaster(): ProcessIdentity | null {
    const servers = this.#leftAlone().filter((entry) => this.isServerCommand(entry));
    const parents = new Set(servers.map((entry) => entry.parent));
    const found = servers.find(
      (entry) => parents.has(entry.pid) && !servers.some((other) => other.pid === entry.parent),
    );
    return found === undefined ? null : { pid: found.pid, startTicks: found.startTicks };
  }

  walSenders(postmaster: ProcessIdentity): ProcessEntry[] {
    return this.processes(postmaster).filter(
      (entry) =>
        entry.parent === postmaster.pid &&
        /^postgres: (?:.*: )?walsender /.test(processTitle(entry.pid)),
    );
  }

  /** What recovery has started and waits for: a `restore_command`, most often. Null: nothing. */
  recoveryCommand(postmaster: ProcessIdentity): ProcessEntry | null {
    const members = this.processes(postmaster);
    const startup = members.find(
      (entry) =>
        entry.parent === postmaster.pid &&
        /^postgres: (?:.*: )?startup\b/.test(processTitle(entry.pid)),
    );
    return members.find((entry) => entry.parent === startup?.pid) ?? null;
  }

  /** SIGSTOP to all, the postmaster first, so that it forks no more. Returns how many got it. */
  freeze(postmaster: ProcessIdentity | null): number {
    let signalled = 0;
    if (postmaster !== null && signalProcess(postmaster, 'SIGSTOP')) {
      signalled++;
      for (let look = 0; look < STOP_LOOKS; look++) {
        const state = readProcess(postmaster.pid)?.state;
        if (state === undefined || state === 'T' || state === 't') break;
      }
    }
    for (const entry of this.processes(postmaster)) {
      if (entry.pid === postmaster?.pid) continue;
      if (signalProcess(entry, 'SIGSTOP')) signalled++;
    }
    return signalled;
  }

  /** SIGKILL pending on all: none of them runs user code again. Returns how many got it. */
  kill(postmaster: ProcessIdentity | null): number {
    this.freeze(postmaster);
    let signalled = 0;
    for (const entry of this.processes(postmaster)) {
      if (signalProcess(entry, 'SIGKILL')) signalled++;
    }
    return signalled;
  }
}
