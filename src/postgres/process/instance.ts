/**
 * Finds and kills all processes of one PostgreSQL instance, including orphans. A backend survives a `kill -9` of its
 * postmaster and keeps acknowledging commits, so a missing postmaster proves nothing. The code is synchronous because
 * it races the lease deadline (S1).
 */
import { closeSync, openSync, statSync } from 'node:fs';
import {
  allProcesses,
  type DirectoryKey,
  hasBirthTime,
  type ProcessEntry,
  type ProcessIdentity,
  processTitle,
  readProcess,
  signalProcess,
  uniqueDirectoryKey,
} from '../../base/proc.ts';

/** How often the postmaster's state is read after SIGSTOP, to be sure that no fork is in progress. */
const STOP_CHECKS = 200;

/** How long consecutive calls share one scan of /proc, ms. The scan itself takes longer. */
const SCAN_CACHE_MS = 5;

export class Instance {
  /**
   * The data directory, and former ones while they have processes. Where the file system has no birth times, the value
   * is a descriptor that keeps the inode from being reused.
   */
  readonly #directories = new Map<DirectoryKey, number | null>();
  /** The start times of processes seen in the postmaster's tree, by pid. Parentage is lost when the postmaster dies. */
  readonly #seen = new Map<number, number>();
  readonly #commands: ReadonlySet<string>;
  readonly #toolSessions: () => ReadonlySet<number>;
  #lastScan: { readonly until: number; readonly all: readonly ProcessEntry[] } | null = null;

  /**
   * @param commands names of the server's executable
   * @param toolSessions sessions of running tools, which are excluded: pg_rewind starts a server of its own
   */
  constructor(commands: readonly string[], toolSessions: () => ReadonlySet<number>) {
    this.#commands = new Set(commands.map((name) => name.slice(0, 15)));
    this.#toolSessions = toolSessions;
  }

  /** Records the identity of the data directory. It reads the disk, so `freeze` and `kill` do not call it. */
  learnDirectory(path: string): void {
    const key = uniqueDirectoryKey(path);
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

  /**
   * A server that an operator later starts in a moved-aside directory, to rescue rows, is not part of this instance.
   */
  #forgetUnused(current: DirectoryKey | null): void {
    const former = [...this.#directories].filter(([key]) => key !== current);
    if (former.length === 0) return;
    const servers = allProcesses().filter((entry) => this.isServerCommand(entry));
    const used = new Set(servers.map(({ pid }) => uniqueDirectoryKey(`/proc/${pid}/cwd`)));
    for (const [key, descriptor] of former.filter(([key]) => !used.has(key))) {
      this.#directories.delete(key);
      if (descriptor !== null) closeSync(descriptor);
    }
  }

  runsInDataDirectory(pid: number): boolean {
    const key = uniqueDirectoryKey(`/proc/${pid}/cwd`);
    return key !== null && this.#directories.has(key);
  }

  isServerCommand(entry: ProcessEntry): boolean {
    return this.#commands.has(entry.command);
  }

  /** Returns the postmaster's tree and all server processes whose working directory is the data directory. */
  processes(postmaster: ProcessIdentity | null): ProcessEntry[] {
    this.#lastScan = null;
    return this.#among(allProcesses(), postmaster);
  }

  /** The instance's processes, found without knowing a postmaster. */
  #withoutPostmaster(): ProcessEntry[] {
    // No process can be identified before a data directory has existed.
    if (this.#directories.size === 0 && this.#seen.size === 0) return [];
    if (this.#lastScan === null || performance.now() > this.#lastScan.until) {
      const all = allProcesses();
      this.#lastScan = { until: performance.now() + SCAN_CACHE_MS, all };
    }
    return this.#among(this.#lastScan.all, null);
  }

  #among(all: readonly ProcessEntry[], postmaster: ProcessIdentity | null): ProcessEntry[] {
    const childrenOf = Map.groupBy(all, ({ parent }) => parent);
    const tools = this.#toolSessions();
    const members = new Map<number, ProcessEntry>();
    const add = (entry: ProcessEntry): void => {
      if (members.has(entry.pid)) return;
      members.set(entry.pid, entry);
      for (const child of childrenOf.get(entry.pid) ?? []) add(child);
    };
    for (const entry of all) {
      if (tools.has(entry.session)) continue;
      const isPostmaster =
        entry.pid === postmaster?.pid && entry.startTicks === postmaster.startTicks;
      const seen = this.#seen.get(entry.pid) === entry.startTicks;
      if (
        isPostmaster ||
        seen ||
        (this.isServerCommand(entry) && this.runsInDataDirectory(entry.pid))
      ) {
        add(entry);
      }
    }
    this.#seen.clear();
    for (const entry of members.values()) this.#seen.set(entry.pid, entry.startTicks);
    return [...members.values()];
  }

  /** Processes that have no living postmaster. */
  orphans(postmaster: ProcessIdentity | null): ProcessEntry[] {
    return postmaster === null ? this.#withoutPostmaster() : [];
  }

  /** Finds the server process that has server children, since only a postmaster forks them. */
  findPostmaster(): ProcessIdentity | null {
    const servers = this.#withoutPostmaster().filter((entry) => this.isServerCommand(entry));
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

  /** Returns the command that the startup process is running, usually `restore_command`, or null. */
  recoveryCommand(postmaster: ProcessIdentity): ProcessEntry | null {
    const members = this.processes(postmaster);
    const startup = members.find(
      (entry) =>
        entry.parent === postmaster.pid &&
        /^postgres: (?:.*: )?startup\b/.test(processTitle(entry.pid)),
    );
    return members.find((entry) => entry.parent === startup?.pid) ?? null;
  }

  /** Sends SIGSTOP to all processes, the postmaster first so that it cannot fork. Returns how many were signalled. */
  freeze(postmaster: ProcessIdentity | null): number {
    let signalled = 0;
    if (postmaster !== null && signalProcess(postmaster, 'SIGSTOP')) {
      signalled++;
      for (let attempt = 0; attempt < STOP_CHECKS; attempt++) {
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

  /** Sends SIGKILL to all processes, after which none runs user code again. Returns how many were signalled. */
  kill(postmaster: ProcessIdentity | null): number {
    this.freeze(postmaster);
    let signalled = 0;
    for (const entry of this.processes(postmaster)) {
      if (signalProcess(entry, 'SIGKILL')) signalled++;
    }
    return signalled;
  }
}
