/**
 * Supervises the guard process: sends it the deadline, collects its confirmations, and replaces it with the
 * same deadline if it is killed, stopped or unresponsive (rule S1).
 */

import { rm, stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { packageFile } from '../base/assets.ts';
import { type Clock, untilTick, within } from '../base/clock.ts';
import { messageOf, orElse } from '../base/errors.ts';
import { makePrivateFolder } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { isAlive, type ProcessIdentity, readProcess, signalProcess } from '../base/proc.ts';
import { isNewerThan, replacedFilesOf } from '../base/replaced-files.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { GuardFacts } from '../core/model/model.ts';
import { fenceStages } from '../core/model/timing.ts';
import { waitUntilGone } from '../postgres/process/wait-for-exit.ts';
import { type Guard, GuardError } from './guard.ts';
import { GuardLink, type GuardReply, type GuardState } from './guard-link.ts';
import { findGuards, type GuardTarget, lockFile, startGuard } from './guard-start.ts';

/** Interval between checks of the guard process. */
const CHECK_INTERVAL_MS = 250;
/** A guard that does not answer for this long is replaced. */
const UNRESPONSIVE_MS = 1000;
/** Timeout for the guard of a previous run. It is long because killing that guard loses its deadline. */
const ADOPT_MS = 3000;
/** Interval between polls for a confirmation, which usually arrives within 1 ms. */
const CONFIRM_POLL_MS = 2;
/** Delay after a failed attempt to replace the guard. */
const RETRY_MS = 1000;
/** How long a killed guard may take to exit and release its lock. */
const EXIT_MS = 1000;
/** Timeout for reading the inode of the data directory. */
const DIRECTORY_MS = 500;

export interface GuardSupervisorOptions {
  readonly clock: Clock;
  readonly target: GuardTarget;
  readonly log: Log;
  /** Called after the guard has killed PostgreSQL, to wake the HA loop. */
  readonly onKill: (why: string) => void;
}

export class GuardSupervisor implements Guard {
  readonly #options: GuardSupervisorOptions;
  readonly #stop = new AbortController();
  #link: GuardLink | null = null;
  /** The fencing deadline in monotonic ms, or null while disarmed. */
  #deadline: number | null = null;
  /** The data directory as `device:inode`, or `-` while it is unknown. */
  #directory = '-';
  #sent = 0;
  /** The id of the latest `arm` or `disarm` command. */
  #lastCommandId = '';
  #confirmedId = '';
  #state: GuardState = 'disarmed';
  /** When the oldest unanswered command was sent, in monotonic ms. */
  #unansweredSince: number | null = null;
  #loggedKillAt = 0;
  #replacing: Promise<void> | null = null;
  readonly #failures = new WarnOnce((error, why: string) =>
    this.#options.log('error', `the guard ${why} and could not be replaced: ${error}`),
  );

  constructor(options: GuardSupervisorOptions) {
    this.#options = options;
  }

  async open(): Promise<number | null> {
    const { target, log } = this.#options;
    try {
      await makePrivateFolder(target.stateDir);
    } catch (error) {
      const remedy = `as root: install -d -m 700 -o USER ${target.stateDir}, with the user of this daemon; or set tenure.state_dir`;
      throw new GuardError(`cannot create the state directory: ${messageOf(error)} (${remedy})`, {
        cause: error,
      });
    }
    await this.#readDirectoryId();
    const found = await this.#adopt();
    if (found === null) await this.#start();
    else log('info', `took over the guard process ${this.#link?.identity.pid} (${found.state})`);
    const adopted = found !== null && found.state !== 'fired' ? this.#link : null;
    const isOutdated =
      adopted !== null &&
      (await within(this.#options.clock, DIRECTORY_MS, 'guard', isReplaced(adopted.identity)).catch(
        () => false,
      ));
    if (isOutdated)
      this.#replacing = this.#upgrade().finally(() => {
        this.#replacing = null;
      });
    this.#watch().catch((error: unknown) =>
      log('error', `could not monitor the guard process: ${String(error)}`),
    );
    return found === null || found.state === 'disarmed' ? null : this.#deadline;
  }

  arm(deadline: number): void {
    this.#deadline = deadline;
    this.#sendDeadline();
  }

  disarm(): void {
    if (this.#deadline === null) return;
    this.#deadline = null;
    this.#sendDeadline();
  }

  async ready(timeoutMs: number): Promise<void> {
    const { clock } = this.#options;
    const until = clock.now() + timeoutMs;
    const before = this.#directory;
    await this.#readDirectoryId();
    if (this.#directory !== before) this.#sendDeadline();
    this.#readAnswers();
    if (this.#problem() !== null)
      await within(clock, timeoutMs, 'guard', this.#replace()).catch((cause: unknown) => {
        throw new GuardError('timed out replacing the guard process', { cause });
      });
    for (;;) {
      this.#readAnswers();
      const wanted = this.#deadline === null ? 'disarmed' : 'armed';
      const confirmed = this.#link !== null && this.#confirmedId === this.#lastCommandId;
      if (confirmed && this.#state === wanted) return;
      if (confirmed && this.#state === 'fired')
        throw new GuardError(
          'postponed: the guard is still fencing PostgreSQL because the lease ran out',
        );
      if (confirmed) throw new GuardError(`the guard is ${this.#state}, not ${wanted}`);
      if (clock.now() >= until)
        throw new GuardError(`the guard has not confirmed that it is ${wanted}`);
      await clock.wait(CONFIRM_POLL_MS);
    }
  }

  facts(): GuardFacts {
    if (this.#link === null) return { state: 'missing', pid: null };
    return { state: this.#state, pid: this.#link.identity.pid };
  }

  close(stopGuard: boolean): void {
    this.#stop.abort();
    if (stopGuard) this.#link?.send(`${this.#nextId()} end`);
    this.#link?.close();
    this.#link = null;
  }

  #nextId(): string {
    this.#sent += 1;
    return `${process.pid}.${this.#sent}`;
  }

  /** Sends the current deadline to the guard, or disarms it. */
  #sendDeadline(): void {
    this.#lastCommandId = this.#nextId();
    const { clock } = this.#options;
    let line = `${this.#lastCommandId} disarm`;
    if (this.#deadline !== null) {
      // Uptime is read first, so that a freeze between the two readings makes the guard fire early, not
      // late.
      const boot = uptime() * 1000;
      const fireAt = boot + (this.#deadline - clock.now()) - fenceStages.killMs;
      line = `${this.#lastCommandId} arm ${Math.max(0, Math.floor(fireAt))} ${this.#directory}`;
    }
    this.#send(line);
  }

  #send(line: string): void {
    if (this.#link === null) return;
    const now = this.#options.clock.now();
    // A full pipe means that the guard has not been reading for a long time.
    if (!this.#link.send(line)) this.#unansweredSince = Number.NEGATIVE_INFINITY;
    this.#unansweredSince ??= now;
  }

  #readAnswers(): readonly GuardReply[] {
    const answers = this.#link?.answers() ?? [];
    const last = answers.at(-1);
    if (last === undefined) return answers;
    this.#unansweredSince = null;
    this.#state = last.state;
    this.#confirmedId =
      answers.findLast(({ id }) => id === this.#lastCommandId)?.id ?? this.#confirmedId;
    for (const answer of answers) this.#logKill(answer);
    return answers;
  }

  #logKill({ killedAt: shotAt, killed }: GuardReply): void {
    if (killed === 0 || shotAt === this.#loggedKillAt) return;
    this.#loggedKillAt = shotAt;
    const agoMs = Math.max(0, uptime() * 1000 - shotAt);
    const at = new Date(this.#options.clock.wall().getTime() - agoMs).toISOString();
    this.#options.log(
      'critical',
      `the guard killed ${killed} processes of PostgreSQL at ${at}, ${Math.round(agoMs)} ms ago: the lease was not renewed in time`,
      { event: 'fence.killed' },
    );
    this.#options.onKill('the guard killed PostgreSQL');
  }

  /** Returns why the guard must be replaced, or null if it is healthy. */
  #problem(): string | null {
    const { clock } = this.#options;
    if (this.#link === null) return 'is not running';
    const { identity } = this.#link;
    const found = readProcess(identity.pid);
    // One read of /proc is enough for the usual case, a sleeping guard.
    if (found?.startTicks !== identity.startTicks || found.state !== 'S') {
      if (!isAlive(identity)) return 'was killed';
      if (isStopped(identity)) return 'was stopped';
    }
    const unansweredMs = this.#unansweredSince === null ? 0 : clock.now() - this.#unansweredSince;
    return unansweredMs > UNRESPONSIVE_MS ? 'does not answer' : null;
  }

  async #watch(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      this.#readAnswers();
      if (this.#problem() === null) this.#send(`${this.#nextId()} ask`);
      else if (!(await this.#replace())) await clock.wait(RETRY_MS, signal);
      await clock.wait(untilTick(clock, CHECK_INTERVAL_MS), signal);
    }
  }

  /** Concurrent callers share one replacement. Returns whether a guard is running afterwards. */
  async #replace(): Promise<boolean> {
    this.#replacing ??= this.#repair().finally(() => {
      this.#replacing = null;
    });
    await this.#replacing;
    return this.#link !== null;
  }

  async #repair(): Promise<void> {
    const { log, target } = this.#options;
    const why = this.#problem();
    if (why === null || this.#stop.signal.aborted) return;
    const former = this.#link?.identity ?? null;
    try {
      // Kill every guard: a survivor would keep the lock, and kill PostgreSQL at its outdated deadline.
      for (const identity of findGuards(target)) await this.#kill(identity);
      this.#link?.close();
      this.#link = null;
      await this.#start();
      const pid = (this.#link as GuardLink | null)?.identity.pid;
      const what = former === null ? 'the guard' : `the guard process ${former.pid}`;
      log('warning', `${what} ${why}; replaced it with process ${pid}`);
      this.#failures.clear();
    } catch (error) {
      this.#failures.seeOnly(messageOf(error), why);
    }
  }

  /** Replaces an outdated guard. It gets commands until its successor is armed, so fencing has no gap. */
  async #upgrade(): Promise<void> {
    const { target, log } = this.#options;
    const former = this.#link;
    if (former === null) return;
    const what = `the outdated guard process ${former.identity.pid}`;
    try {
      // The successor locks a new file of the same name.
      await rm(lockFile(target), { force: true });
      await this.#start();
      if (this.#stop.signal.aborted) return;
      former.send(`${this.#nextId()} end`);
      former.close();
      await this.#kill(former.identity);
      log('info', `replaced ${what}`);
    } catch (error) {
      log('warning', `could not replace ${what}: ${messageOf(error)}`);
    }
  }

  async #kill(identity: ProcessIdentity): Promise<void> {
    signalProcess(identity, 'SIGKILL');
    if (!(await waitUntilGone(this.#options.clock, [identity], EXIT_MS)))
      throw new GuardError(`the guard process ${identity.pid} did not exit after SIGKILL`);
  }

  /**
   * Adopts the first guard of a previous run that answers, and kills all others. Returns its answer, if
   * any.
   */
  async #adopt(): Promise<GuardReply | null> {
    const { target, clock, log } = this.#options;
    let adopted: GuardReply | null = null;
    for (const identity of findGuards(target)) {
      const answer: GuardReply | null = adopted === null ? await this.#tryAdopt(identity) : null;
      adopted ??= answer;
      if (answer !== null) continue;
      log('warning', `killing the guard process ${identity.pid}, which does not answer`);
      await this.#kill(identity).catch((error: unknown) => log('error', messageOf(error)));
    }
    if (adopted !== null && adopted.state !== 'disarmed') {
      // The clock is read first, so that a freeze between the two readings makes the deadline early, not
      // late.
      const now = clock.now();
      this.#deadline = now + (adopted.fireAt + fenceStages.killMs - uptime() * 1000);
    }
    return adopted;
  }

  /** Asks a guard for its state and adopts it if it answers. Returns null otherwise. */
  async #tryAdopt(identity: ProcessIdentity): Promise<GuardReply | null> {
    const { clock } = this.#options;
    const link = orElse(() => new GuardLink(identity), null);
    if (link === null) return null;
    const id = this.#nextId();
    link.send(`${id} ask`);
    const until = clock.now() + ADOPT_MS;
    while (clock.now() < until && !isStopped(identity)) {
      const answer = link.answers().find((one) => one.id === id);
      if (answer !== undefined) {
        this.#link = link;
        this.#lastCommandId = id;
        this.#confirmedId = id;
        this.#state = answer.state;
        this.#logKill(answer);
        return answer;
      }
      await clock.wait(CONFIRM_POLL_MS);
    }
    link.close();
    return null;
  }

  async #start(): Promise<void> {
    const { target, clock } = this.#options;
    const link = new GuardLink(await startGuard(target, clock));
    if (this.#stop.signal.aborted) {
      link.send(`${this.#nextId()} end`);
      link.close();
      return;
    }
    this.#link = link;
    this.#unansweredSince = null;
    this.#sendDeadline();
  }

  /** Rereads the inode, because a clone or initdb replaces the directory. On failure the old value stays. */
  async #readDirectoryId(): Promise<void> {
    const { clock, target } = this.#options;
    const reading = stat(target.dataDir, { bigint: true });
    try {
      const { dev, ino } = await within(clock, DIRECTORY_MS, 'data directory', reading);
      this.#directory = `${dev}:${ino}`;
    } catch {
      // The directory does not exist yet, or the disk hangs.
    }
  }
}

/** Whether the process is stopped by SIGSTOP or a debugger. */
function isStopped({ pid }: ProcessIdentity): boolean {
  const state = readProcess(pid)?.state;
  return state === 'T' || state === 't';
}

async function isReplaced(guard: ProcessIdentity): Promise<boolean> {
  const script = packageFile('bin/tenure-guard');
  if (script !== null && (await isNewerThan(script, guard))) return true;
  return (await replacedFilesOf(guard.pid)).length > 0;
}
