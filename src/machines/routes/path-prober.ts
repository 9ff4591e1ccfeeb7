/** Probes the path to one PostgreSQL, on a session that stays open, because a login costs more than a hundred probes. */
import { clock } from '../../base/clock.ts';
import { clientConfig } from '../../postgres/sql/connect.ts';
import { EchoSession } from '../../postgres/sql/echo-session.ts';
import { type Destination, sqlState } from '../../postgres/sql/session.ts';
import { type Machine, readPasswords, serverTrust } from '../settings.ts';
import { awaitAnswer } from './await-answer.ts';
import { losesHandshake } from './handshake-probe.ts';
import { LATE_MS, type Outcome, PathHistory, type PathState } from './path-history.ts';
import { sendSmallRequest } from './small-request.ts';

const ANSWER_MS = 5000;
const SMALL_ANSWER_MS = 2 * LATE_MS;
/** The pause between two probes while the path is examined closely. */
const CLOSE_MS = 200;
const AFTER_FAILURE_MS = 1000;
/** PostgreSQL logs each login that it rejects. A server that is starting or full is asked again sooner than one that refuses the role. */
const AFTER_REJECTION_MS = { passing: 5000, lasting: 30_000 };

/** While PostgreSQL is stopped, tenure-machine is probed in its place: first when a switchover would be over, and then rarely. */
const STOPPED = { afterMs: 2000, everyMs: 15_000 };
/** tenure-machine closes a connection whose handshake takes 5 s, which would look like an answer. */
const HANDSHAKE_LIMITS = { largeMs: 2000, smallMs: SMALL_ANSWER_MS };

/** The SQLSTATEs of a wrong password or pg_hba rule, a missing database and a missing privilege. */
const LASTING_STATES = /^(28|3D|42)/;

export class PathProber {
  readonly #machine: Machine;
  readonly #host: string;
  readonly #history = new PathHistory();
  readonly #session = new EchoSession();
  #isProbing = false;
  #endedAt = Number.NEGATIVE_INFINITY;
  #notBefore = 0;
  #examineUntil = 0;
  #handshakeNotBefore = 0;
  #isClosed = false;

  constructor(machine: Machine, host: string) {
    this.#machine = machine;
    this.#host = host;
  }

  get state(): PathState {
    return this.#history.state;
  }

  /** Starts a probe in the background, unless one has ended within `ms`. */
  probeEvery(ms: number): void {
    const now = clock.now();
    if (this.#isProbing || now < this.#notBefore || now - this.#endedAt < ms) return;
    this.#isProbing = true;
    this.#history.pass(Math.min(now - this.#endedAt, Math.max(ms, AFTER_FAILURE_MS)));
    void this.#probeWhileInDoubt();
  }

  /** Probes several times a second for so long, which shows whether the path is steady. */
  examine(ms: number): void {
    this.#examineUntil = clock.now() + ms;
    this.probeEvery(0);
  }

  close(): void {
    this.#isClosed = true;
    this.#session.close();
  }

  /** Never rejects. */
  async #probeWhileInDoubt(): Promise<void> {
    while (!this.#isClosed) {
      const outcome = await this.#probe();
      // The server has ended the session, as at a restart. The next probe shows what has become of it.
      if (outcome === 'session-ended') this.#history.cancel();
      else this.#history.end(outcome);
      const isInDoubt = this.state.isRecovering || clock.now() < this.#examineUntil;
      if (outcome === 'rejected' || !isInDoubt) break;
      const pauseMs = outcome === 'answered' ? CLOSE_MS : AFTER_FAILURE_MS;
      await clock.wait(pauseMs);
      this.#history.pass(pauseMs);
    }
    this.#isProbing = false;
    this.#endedAt = clock.now();
  }

  readonly #onWaited = (ms: number): void => this.#history.pass(ms);

  async #probe(): Promise<Outcome | 'session-ended'> {
    if (!this.#session.isOpen) {
      this.#history.begin();
      const login = await awaitAnswer(
        this.#session.open(() => this.#destination()),
        ANSWER_MS,
        this.#onWaited,
      );
      if (login.kind === 'silent') return await this.#whySilent();
      if (login.kind === 'failed') return await this.#whyFailed(login.error);
    }
    this.#history.begin();
    const { kind } = await awaitAnswer(this.#session.echo(), ANSWER_MS, this.#onWaited);
    if (kind === 'answered') return 'answered';
    if (kind === 'silent') return await this.#whySilent();
    this.#session.close();
    return 'session-ended';
  }

  /** Every cluster admits the rewind role from all its machines, and that role takes no reserved connection. */
  async #destination(): Promise<Destination> {
    const { cluster, layout, ports } = this.#machine;
    const user = {
      username: cluster.roles.rewind,
      password: (await readPasswords(layout)).rewind,
      ...serverTrust(this.#machine, ports.postgres),
    };
    return clientConfig({ host: this.#host, port: ports.postgres }, user, 'postgres');
  }

  async #whySilent(): Promise<Outcome> {
    this.#session.close();
    const server = { host: this.#host, port: this.#machine.ports.postgres };
    const small = await sendSmallRequest(server, SMALL_ANSWER_MS, this.#onWaited);
    return small === 'answers' ? 'large-packets' : 'silent';
  }

  /** A primary that was deposed for dropping large packets cannot rejoin, so its PostgreSQL stays stopped. */
  async #whyRefused(): Promise<Outcome> {
    if (this.state.faultMs < STOPPED.afterMs || clock.now() < this.#handshakeNotBefore)
      return 'refused';
    const server = { host: this.#host, port: this.#machine.ports.machine };
    if (await losesHandshake(server, HANDSHAKE_LIMITS, this.#onWaited)) return 'large-packets';
    this.#handshakeNotBefore = clock.now() + STOPPED.everyMs;
    return 'refused';
  }

  async #whyFailed(error: unknown): Promise<Outcome> {
    this.#session.close();
    if (error instanceof Error && 'syscall' in error && error.syscall === 'connect')
      return await this.#whyRefused();
    const { passing, lasting } = AFTER_REJECTION_MS;
    this.#notBefore =
      clock.now() + (LASTING_STATES.test(sqlState(error) ?? '') ? lasting : passing);
    return 'rejected';
  }
}
