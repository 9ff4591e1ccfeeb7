/**
 * Runs PostgreSQL's tools. Each gets its own process group, so that signals to the daemon's terminal do not reach it
 * (field D62) and so that it can be killed with its children. Time limits and cancellation hold whatever the tool or
 * its children do.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { addAbortListener } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { execa } from 'execa';
import { type Clock, TimeoutError } from '../../base/clock.ts';
import { Redactor, secretsAmong } from '../../base/log/redact.ts';
import { allProcesses, identify, type ProcessEntry } from '../../base/proc.ts';
import { type ProgressMark, whileProgressing } from '../../base/progress.ts';
import { PostgresError } from '../postgres.ts';
import { activityOf } from '../process/activity.ts';
import { lowerPriority } from './priority.ts';

/** How much of the end of each output stream is kept, bytes. */
const KEPT_BYTES = 256 * 1024;
/** From SIGTERM to SIGKILL, ms. */
const TERM_GRACE_MS = 1000;
/** The wait for remaining output after the exit, ms. A grandchild may hold the pipe open for ever. */
const PIPE_GRACE_MS = 200;

export interface RunRequest {
  readonly file: string;
  readonly args: readonly string[];
  readonly clock: Clock;
  /** Limit for the whole run, ms; absent: none. */
  readonly timeoutMs?: number | undefined;
  /** Longest time without progress, ms; absent: progress is not watched. */
  readonly stallMs?: number | undefined;
  /** Measures progress, given the tool and its children. Default: any I/O or CPU use of theirs. */
  readonly measure?: (processes: readonly ProcessEntry[]) => ProgressMark | Promise<ProgressMark>;
  readonly onProgress?: (() => void) | undefined;
  readonly signal?: AbortSignal;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** The default is C, so that messages can be parsed. initdb needs the operator's locale. */
  readonly locale?: 'C' | 'inherited';
  /** A file descriptor for standard input; default: none. */
  readonly stdin?: number;
  /** Text for standard input, instead of `stdin`. */
  readonly input?: string;
  /** How much of the end of stdout is kept; default 256 kB. */
  readonly keptBytes?: number;
  /** Called with each piece of stdout, for output that is too large to keep. */
  readonly onOutput?: (chunk: Buffer) => void;
  readonly onStart?: (pid: number) => void;
  /** Called with each line of stderr as it arrives. */
  readonly onLine?: (line: string) => void;
  /**
   * Marks an operator's program, whose arguments may be secrets. `what` then has only the option names, and the values
   * of options with secret-like names are redacted from the output.
   */
  readonly own?: boolean;
}

export interface RunResult {
  /** The command line, for messages. The argument values of an operator's program are omitted. */
  readonly what: string;
  /** Null: did not start, or was ended by a signal. */
  readonly exitCode: number | null;
  readonly signal: NodeJS.Signals | null;
  /** It reached `timeoutMs` or `stallMs`. */
  readonly timedOut: boolean;
  /** Set when it was ended for lack of progress: the request's `stallMs`. */
  readonly stalledMs?: number | undefined;
  readonly cancelled: boolean;
  readonly durationMs: number;
  readonly stdout: string;
  readonly stderr: string;
  /** Why it could not be started, else null. */
  readonly notStarted: string | null;
}

const running = new Set<number>();
let started = 0;

/** How many tools run now, and how many were started since this process began. */
export function toolCounts(): { readonly running: number; readonly started: number } {
  return { running: running.size, started };
}

/** Sessions of the tools that run now. */
export function toolSessions(): ReadonlySet<number> {
  return running;
}

/** The daemon's secrets and its supervisor's socket are not passed to child processes. */
const DAEMON_VARIABLES = /^(?:PATRONI_|TENURE_|NOTIFY_SOCKET$)/;

function environmentWithout(...left: readonly RegExp[]): Record<string, string> {
  const kept: Record<string, string> = {};
  for (const [name, value] of Object.entries(process.env)) {
    if (value !== undefined && !left.some((names) => names.test(name))) kept[name] = value;
  }
  return kept;
}

export function serverEnvironment(): Record<string, string> {
  return environmentWithout(DAEMON_VARIABLES, /^KUBERNETES_/);
}

/** libpq's variables, as opposed to those of other programs, such as PGBACKREST_STANZA. */
const LIBPQ =
  /^PG(?:HOST|HOSTADDR|PORT|DATABASE|USER|PASSWORD|PASSFILE|SERVICE|SERVICEFILE|OPTIONS|APPNAME|CHANNELBINDING|CONNECT_TIMEOUT|CLIENTENCODING|TARGETSESSIONATTRS|LOADBALANCEHOSTS|KRBSRVNAME|DATESTYLE|TZ|GEQO|SYSCONFDIR|LOCALEDIR|(?:MIN|MAX)PROTOCOLVERSION|(?:SSL|GSS|REQUIRE|OAUTH)[A-Z]+)$/;

/** The `env` of a tool that runs the operator's commands, as pg_rewind runs restore_command. */
export function commandEnvironment(): Record<string, string> {
  return environmentWithout(DAEMON_VARIABLES, /^KUBERNETES_/, /^LC_ALL$/, LIBPQ);
}

/**
 * PostgreSQL's tools do not get libpq's variables, because their command line says where to connect. An operator's
 * programs keep variables such as PGDATA, PGBACKREST_STANZA and KUBERNETES_SERVICE_HOST.
 */
function toolEnvironment(request: RunRequest): Record<string, string> {
  const kept = request.own
    ? environmentWithout(DAEMON_VARIABLES)
    : environmentWithout(DAEMON_VARIABLES, /^KUBERNETES_/, /^PG[A-Z]/);
  return { ...kept, ...(request.locale === 'inherited' ? {} : { LC_ALL: 'C' }), ...request.env };
}

function stdinOf({ input, stdin }: RunRequest): Uint8Array | 'ignore' | 3 {
  // Any descriptor will do; the library's type has only the first ones.
  return input === undefined
    ? ((stdin ?? 'ignore') as 'ignore' | 3)
    : new TextEncoder().encode(input);
}

/** Never rejects; a tool that could not be started is a result too. */
export async function run(request: RunRequest): Promise<RunResult> {
  const { clock, signal } = request;
  const startedAt = clock.now();
  const child = execa(request.file, [...request.args], {
    detached: true,
    cleanup: false,
    stdin: stdinOf(request),
    stdout: 'pipe',
    stderr: 'pipe',
    buffer: false,
    reject: false,
    extendEnv: false,
    env: toolEnvironment(request),
    ...(request.cwd === undefined ? {} : { cwd: request.cwd }),
  });
  const { pid } = child;
  const killGroup = groupKiller(pid);
  const events = child.nodeChildProcess;
  if (pid !== undefined) {
    running.add(pid);
    lowerPriority(pid);
    request.onStart?.(pid);
  }
  started += 1;
  const { onLine } = request;
  const redactor = new Redactor();
  if (request.own) redactor.add(secretsAmong(request.args));
  const stdout = new Tail(request.keptBytes ?? KEPT_BYTES);
  const stderr = new Tail(KEPT_BYTES, onLine && ((line) => onLine(redactor.text(line))));
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
  if (request.onOutput) child.stdout.on('data', request.onOutput);
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
  let notStarted: string | null = null;
  let ended: { code: number | null; signal: NodeJS.Signals | null } | null = null;
  const exit = new Promise<void>((resolve) => {
    events.once('exit', (code, by) => {
      ended = { code, signal: by };
      resolve();
    });
    events.once('error', (error) => {
      notStarted ??= error.message;
      if (pid === undefined) resolve();
    });
  });
  const closed = new Promise<void>((resolve) => events.once('close', () => resolve()));
  const ending = await boundedEnd(request, exit, pid, killGroup);
  if (notStarted === null) await Promise.race([closed, pipeGrace(clock)]);
  // A tool that was cut short may have left children behind.
  if (ending !== 'ended') killGroup('SIGKILL');
  if (pid !== undefined) running.delete(pid);
  const end = ended as { code: number | null; signal: NodeJS.Signals | null } | null;
  return {
    what: [request.file, ...request.args.map(request.own ? withoutValue : String)].join(' '),
    exitCode: end?.code ?? null,
    signal: end?.signal ?? null,
    timedOut: ending === 'timeout' || ending === 'stalled',
    stalledMs: ending === 'stalled' ? request.stallMs : undefined,
    cancelled: ending === 'cancelled' || (signal?.aborted ?? false),
    durationMs: clock.now() - startedAt,
    stdout: redactor.text(stdout.text()),
    stderr: redactor.text(stderr.text()),
    notStarted,
  };
}

/** If this process stood still, the timer fires before the pipes are read. They are read between two immediates. */
async function pipeGrace(clock: Clock): Promise<void> {
  await clock.wait(PIPE_GRACE_MS);
  await setImmediate();
  await setImmediate();
}

/** Starts this program a second time, with a channel for messages. */
export function forkSelf(args: readonly string[]): ChildProcess {
  return fork(process.argv[1] ?? '', args, {
    cwd: '/',
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
}

/** Starts a small script with a channel for binary messages. It does not inherit the options that turn optimizations off. */
export function forkScript(script: string, args: readonly string[]): ChildProcess {
  return fork(script, args, {
    cwd: '/',
    env: {},
    execArgv: ['--max-semi-space-size=2'],
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  });
}

type Ending = 'ended' | 'timeout' | 'stalled' | 'cancelled';

async function boundedEnd(
  request: RunRequest,
  exit: Promise<void>,
  pid: number | undefined,
  killGroup: (signal: NodeJS.Signals) => void,
): Promise<Ending> {
  const { clock, timeoutMs, stallMs, signal, onProgress, measure = activityOf } = request;
  const stopWaiting = new AbortController();
  const cancelled = Promise.withResolvers<'cancelled'>();
  if (signal?.aborted) cancelled.resolve('cancelled');
  using _listener = signal && addAbortListener(signal, () => cancelled.resolve('cancelled'));
  const ended = exit.then(() => 'ended' as const);
  const endings: Promise<Ending>[] = [ended, cancelled.promise];
  if (timeoutMs !== undefined)
    endings.push(clock.wait(timeoutMs, stopWaiting.signal).then(() => 'timeout'));
  if (stallMs !== undefined) {
    const wait = {
      what: request.file,
      stallMs,
      measure: () => measure(allProcesses().filter(({ session }) => session === pid)),
      onProgress,
      signal: stopWaiting.signal,
    };
    endings.push(
      whileProgressing(clock, wait, ended).catch((error: unknown) =>
        error instanceof TimeoutError ? 'stalled' : 'cancelled',
      ),
    );
  }
  const ending = await Promise.race(endings);
  stopWaiting.abort();
  if (ending === 'ended') return ending;
  killGroup('SIGTERM');
  await Promise.race([exit, clock.wait(TERM_GRACE_MS)]);
  killGroup('SIGKILL');
  await Promise.race([exit, clock.wait(TERM_GRACE_MS)]);
  return ending;
}

/** Once the group is empty its number can be reused: another process under that pid is not signalled. */
function groupKiller(pid: number | undefined): (signal: NodeJS.Signals) => void {
  if (pid === undefined) return () => undefined;
  const leader = identify(pid);
  return (signal) => {
    const holder = identify(pid);
    if (holder !== null && holder.startTicks !== leader?.startTicks) return;
    try {
      process.kill(-pid, signal);
    } catch {
      // The group is already empty.
    }
  };
}

/** The end of a stream of bytes. */
class Tail {
  #chunks: Buffer[] = [];
  #size = 0;
  #line = '';
  readonly #onLine: ((line: string) => void) | undefined;
  readonly #limit: number;

  constructor(limit: number, onLine?: (line: string) => void) {
    this.#limit = limit;
    this.#onLine = onLine;
  }

  push(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    while (
      this.#chunks.length > 1 &&
      this.#size - (this.#chunks[0] as Buffer).length >= this.#limit
    ) {
      this.#size -= (this.#chunks.shift() as Buffer).length;
    }
    if (this.#onLine === undefined) return;
    const lines = (this.#line + chunk.toString('utf8')).split(/\r\n|\r|\n/);
    this.#line = (lines.pop() ?? '').slice(-KEPT_BYTES);
    for (const line of lines) this.#onLine(line);
  }

  text(): string {
    return Buffer.concat(this.#chunks).toString('utf8').slice(-this.#limit);
  }
}

/** Keeps only the name of a long option. Its value, and any other argument, may be a secret. */
function withoutValue(word: string): string {
  return /^--[A-Za-z][\w-]*(?==|$)/.exec(word)?.[0] ?? '…';
}

/** Describes a failure in one line: the command, how it ended, and its last output. */
export function failureOf(result: RunResult, timeoutMs: number = result.durationMs): string {
  const tool = result.what.split(' ')[0]?.split('/').pop() ?? result.what;
  if (result.notStarted !== null) return `${tool} could not be started: ${result.notStarted}`;
  const output = lastLines(result.stderr || result.stdout);
  return `${tool} ${howItEnded(result, timeoutMs)}${output} (${result.what})`;
}

export function howItEnded(result: RunResult, timeoutMs: number): string {
  if (result.cancelled) return 'was cancelled';
  if (result.stalledMs !== undefined) return `made no progress for ${result.stalledMs / 1000} s`;
  if (result.timedOut) return `timed out after ${Math.round(timeoutMs)} ms`;
  if (result.signal !== null) return `was terminated by ${result.signal}`;
  return `failed with exit code ${result.exitCode}`;
}

/** Returns `: ` followed by the last lines that are neither blank nor progress reports, or ''. */
export function lastLines(text: string, count = 4): string {
  const lines = text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !/^\d+\/\d+ kB \(\d+%\)/.test(line));
  return lines.length === 0 ? '' : `: ${lines.slice(-count).join(' | ')}`;
}

/** As {@link run}. @throws PostgresError it did not end with exit code 0 */
export async function runOrThrow(request: RunRequest): Promise<RunResult> {
  const result = await run(request);
  if (result.exitCode === 0 && !result.cancelled && !result.timedOut) return result;
  throw new PostgresError(failureOf(result, request.timeoutMs));
}
