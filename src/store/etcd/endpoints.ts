import { handleType } from 'cockatiel';
import type { Etcd3, IResponseHeader } from 'etcd3';
import { succeeds } from '../../base/attempt.ts';
import { type Clock, within } from '../../base/clock.ts';
import {
  type CallKind,
  type CallOptions,
  type Header,
  LeaseGone,
  StoreRefused,
  StoreUnavailable,
} from '../keyvalue.ts';
import { Histories } from '../reset/histories.ts';
import { doubling, NO_RESULT, retry } from '../retry.ts';
import { Endpoint, type Login, PROBE_MS, type Tls } from './endpoint.ts';
import {
  type Failure,
  failureOf,
  isLeaderChange,
  isTimeout,
  OtherStore,
  StaleAnswer,
} from './failures.ts';
import { firstAnswer } from './hedge.ts';
import { withinLimit } from './latency.ts';
import { Logins } from './logins.ts';
import {
  type DiscoveredMembers,
  EtcdMembers,
  type IsMember,
  type SavedEtcdMembers,
} from './members.ts';
import { SrvDiscovery, type SrvOptions } from './srv.ts';

export interface EtcdOptions {
  /** Such as `http://10.0.0.1:2379`; all http or all https. */
  readonly urls: readonly string[];
  /** Takes precedence over `urls`, which may then be empty. */
  readonly srv?: SrvOptions;
  readonly username?: string;
  readonly password?: string;
  readonly tls?: Tls;
  /** Called after each call with its outcome and its total duration over all endpoints. */
  readonly onCall?: (kind: CallKind, outcome: CallOutcome, ms: number) => void;
  /** Saves discovered etcd members for the next run of the daemon, which otherwise knows only `urls`. */
  readonly members?: SavedEtcdMembers;
  /**
   * For tenurectl: a slow connection is not started again. The daemon's limits grow with each failure, but a command
   * ends before they suit a loaded machine. The next endpoint is still tried after {@link PROBE_MS}.
   */
  readonly shortLived?: boolean;
}

export type CallOutcome = 'answered' | 'refused' | 'failed';

type Attempt<T> = (client: Etcd3, deadline: { readonly deadline: Date }) => Promise<T>;

/** One call, as each of its attempts sees it. */
interface Call<T> {
  readonly what: string;
  readonly kind: CallKind;
  readonly options: CallOptions;
  readonly attempt: Attempt<T>;
  readonly attemptMs: number;
  /** The deadline of the whole call, in monotonic ms. It is never extended. */
  readonly end: number;
  /** The caller has its result, so attempts that are still pending must change nothing. */
  over: boolean;
}

/** gRPC's deadline does not always fire, so a timer of our own follows this much later. */
const GRACE_MS = 30;
/** No attempt starts with less time than this. */
const MIN_ATTEMPT_MS = 5;
/** The time that calls get to finish on a replaced connection. */
const RETIRE_MS = 5_000;
const ROUND_BACKOFF = doubling(50, 400);
/** Limits for a trial connection. They exceed those of a call, because TLS and logins are slow on a busy etcd. */
const TRIAL = { ms: 15_000, patience: 4 };
/** The bounds for one attempt, unless the endpoint is known to be slower. */
const ATTEMPT_MS = { least: 250, most: 1000 };

/** How long a read waits for one endpoint alone: twice its recent latency, within these bounds. */
const HEDGE_MS = { least: 50, most: 250 };

/** The same endpoint is asked again: with a new login, or because etcd has elected a leader. */
class AskAgain extends Error {}
const ASK_AGAIN = handleType(AskAgain);

export class Endpoints {
  readonly #clock: Clock;
  /** The endpoints from the configuration or the SRV records. */
  #configured: readonly Endpoint[] = [];
  /** The configured endpoints, followed by those discovered from etcd's member list. */
  #endpoints: readonly Endpoint[] = [];
  #members: EtcdMembers | undefined;
  readonly #kept: SavedEtcdMembers | undefined;
  readonly #discovery: SrvDiscovery | undefined;
  readonly #connectMs: number;
  #memberCount = 0;
  readonly #histories: Histories;
  readonly #logins: Logins;
  readonly #closing = new AbortController();
  readonly #onCall: EtcdOptions['onCall'];
  readonly #moveListeners = new Set<() => void>();
  #preferred: Endpoint | undefined;
  /** The header of the last accepted response. */
  #lastHeader: Header | null = null;
  #tls: Tls;
  #login: Login | null;

  /** @throws Error when there is no URL. */
  constructor(options: EtcdOptions, clock: Clock) {
    if (options.urls.length === 0 && options.srv === undefined)
      throw new Error('etcd: no endpoint is configured');
    this.#clock = clock;
    this.#tls = options.tls ?? {};
    this.#login = loginOf(options);
    this.#connectMs = options.shortLived ? TRIAL.ms : 0;
    this.#kept = options.members;
    this.#onCall = options.onCall;
    this.#histories = new Histories(clock, 0);
    if (options.srv === undefined) this.#configure(options.urls);
    this.#discovery =
      options.srv &&
      new SrvDiscovery(options.srv, options.urls, clock, (urls) => this.#configure(urls));
    this.#logins = new Logins(clock);
  }

  /** The one that answered last. Undefined until an SRV lookup has found one. */
  get preferred(): Endpoint | undefined {
    return this.#preferred;
  }

  /** Calls `listener` when the preferred endpoint changes. The returned function unsubscribes it. */
  onMove(listener: () => void): () => void {
    this.#moveListeners.add(listener);
    return () => this.#moveListeners.delete(listener);
  }

  /**
   * Runs `attempt` on one endpoint after the other until one answers or the time is up.
   * @throws StoreUnavailable, StoreRefused, LeaseGone
   */
  async call<T extends { readonly header: IResponseHeader }>(
    what: string,
    kind: CallKind,
    options: CallOptions,
    attempt: Attempt<T>,
  ): Promise<T> {
    const from = this.#clock.now();
    let outcome: CallOutcome = 'answered';
    try {
      const refusal = this.refusal(what);
      if (refusal !== null) throw refusal;
      return await this.#call(what, kind, options, attempt);
    } catch (error) {
      outcome = error instanceof StoreUnavailable ? 'failed' : 'refused';
      throw error;
    } finally {
      this.#onCall?.(kind, outcome, this.#clock.now() - from);
    }
  }

  async #call<T extends { readonly header: IResponseHeader }>(
    what: string,
    kind: CallKind,
    options: CallOptions,
    attempt: Attempt<T>,
  ): Promise<T> {
    this.#members?.recall();
    const end = this.#clock.now() + options.timeoutMs;
    const attemptMs = options.attemptMs ?? this.#attemptMs(options.timeoutMs);
    const call = { what, kind, options, attempt, attemptMs, end, over: false };
    const failures = new Map<Endpoint, string>();
    const { signal } = this.#closing;
    const leftMs = (): number => end - this.#clock.now();
    const answer = await retry(
      {
        on: NO_RESULT,
        hasTime: () => !signal.aborted && leftMs() >= MIN_ATTEMPT_MS,
        pause: {
          backoff: ROUND_BACKOFF,
          wait: (ms) => this.#clock.wait(Math.min(ms, leftMs()), signal),
        },
      },
      () => this.#round(call, failures),
    ).finally(() => {
      call.over = true;
    });
    if (answer !== null) return answer;
    // The reasons name the limit of one attempt, from which a command would seem to have given up at once.
    const tried =
      this.#connectMs > 0 ? ` (tried for ${Math.round(options.timeoutMs / 1000)} s)` : '';
    throw this.#unavailable(what + tried, failures, false);
  }

  /** Tries each endpoint once. Null: none responded, and `failures` has the reasons. */
  async #round<T extends { readonly header: IResponseHeader }>(
    call: Call<T>,
    failures: Map<Endpoint, string>,
  ): Promise<T | null> {
    if (this.#closing.signal.aborted) return null;
    // An SRV lookup may have replaced the endpoints since the call began.
    this.#members?.recall();
    // The first call is not hedged: it has to connect, and there is no answer yet to compare others with.
    const hedges = call.kind === 'read' && this.#lastHeader !== null;
    const answer = await firstAnswer({
      clock: this.#clock,
      endpoints: this.#order(),
      patienceMs: ({ reads }) =>
        hedges ? Math.min(reads.limit(HEDGE_MS.least), HEDGE_MS.most) : null,
      onLate: (endpoint) => {
        endpoint.silent = true;
      },
      ask: (endpoint, hedged) => this.#ask(endpoint, call, hedged, failures),
    });
    if (answer === null) void this.#discovery?.refresh(this.#tls);
    return answer;
  }

  /** Null: it failed, and `failures` has the reason. @throws StoreUnavailable a write's outcome is unknown */
  async #ask<T extends { readonly header: IResponseHeader }>(
    endpoint: Endpoint,
    call: Call<T>,
    hedged: boolean,
    failures: Map<Endpoint, string>,
  ): Promise<T | null> {
    const { what, kind, options, attemptMs, end } = call;
    const left = end - this.#clock.now();
    if (left < MIN_ATTEMPT_MS) return null;
    const outcome = await this.#attempt(endpoint, call, hedged);
    if (outcome === null) return null;
    if ('answer' in outcome) return outcome.answer;
    this.#histories.failed(this.#endpoints.indexOf(endpoint), kind, options);
    const unknown = kind === 'write' && outcome.failed.mayHaveHappened;
    // A timeout that the end of the call caused must not replace an earlier, more informative reason.
    if (left >= attemptMs || unknown || !failures.has(endpoint))
      failures.set(endpoint, withUrl(endpoint.url, outcome.failed.message));
    if (unknown) throw this.#unavailable(what, failures, true);
    return null;
  }

  /** The error to fail with while recently rejected credentials are in backoff. Null if requests may be sent. */
  refusal(what: string): StoreRefused | null {
    return this.#logins.refusal(what);
  }

  /** Converts the header of a response that has just arrived. */
  header(header: IResponseHeader): Header {
    return this.#histories.header(plainHeader(header));
  }

  /**
   * Switches to new certificates or credentials. Calls in progress finish on their old connections, and the endpoints
   * stay the same. Nothing changes until an endpoint has accepted the new settings, so that a wrong file or a password
   * that etcd does not know yet cannot cost the primary its lease. Waits for up to {@link TRIAL}.
   * @throws StoreRefused if no endpoint accepts them
   */
  async renew(options: EtcdOptions): Promise<void> {
    try {
      await Promise.any(this.#endpoints.map(({ url }) => this.#testCredentials(url, options)));
    } catch (error) {
      const refusals = (error as AggregateError).errors.map(({ message }) => message);
      throw new StoreRefused('UNAUTHENTICATED', [...new Set(refusals)].join('; '));
    }
    this.#tls = options.tls ?? {};
    this.#login = loginOf(options);
    this.#logins.forget();
    const old = this.#endpoints.map((endpoint) => endpoint.renew(this.#tls, this.#login));
    this.#clock.after(RETIRE_MS, () => {
      for (const client of old) client?.close();
    });
  }

  /**
   * Replaces the configured endpoints, if one of the new ones answers as a member of the etcd cluster in use. A wrong
   * list therefore cannot cost the lease. Waits for up to {@link TRIAL}, and never rejects.
   * @returns whether these URLs are in use
   */
  async useUrls(urls: readonly string[]): Promise<boolean> {
    // With SRV records, the URLs only serve the start.
    if (this.#discovery !== undefined) return true;
    if (urls.join() === this.#configured.map(({ url }) => url).join()) return true;
    const clusterId = this.#lastHeader?.clusterId;
    if (clusterId === undefined) return false;
    const trials = urls.map(async (url) => {
      if (!(await this.#isMember(url, clusterId))) throw new Error(`${url} is no member`);
    });
    if (!(await succeeds(Promise.any(trials)))) return false;
    this.#configure(urls);
    return true;
  }

  /** @throws Error if the endpoint rejects the certificates or credentials, or does not respond */
  async #testCredentials(url: string, options: EtcdOptions): Promise<void> {
    const { ms, patience } = TRIAL;
    const endpoint = new Endpoint(url, options.tls ?? {}, loginOf(options), this.#clock, patience);
    try {
      const asking = async (): Promise<void> => {
        const client = await endpoint.client(ms);
        const deadline = new Date(Date.now() + ms);
        await client.kv.range({ key: Buffer.from('/') }, { deadline });
      };
      await within(this.#clock, ms, `trying ${url}`, asking());
    } catch (error) {
      const failure = failureOf(error);
      // Only authentication is tested here. etcd checks permissions on each call.
      const denied = /permission denied/i.test(failure.message) || failure.kind === 'noLogin';
      if (!denied) throw new Error(failure.message, { cause: error });
    } finally {
      endpoint.close();
    }
  }

  close(): void {
    this.#closing.abort();
    for (const endpoint of this.#endpoints) endpoint.close();
  }

  #endpoint(url: string): Endpoint {
    return new Endpoint(url, this.#tls, this.#login, this.#clock, 1, this.#connectMs);
  }

  /** See {@link IsMember}. Never rejects. */
  async #isMember(url: string, clusterId: string): Promise<boolean> {
    const { ms, patience } = TRIAL;
    const endpoint = new Endpoint(url, this.#tls, this.#login, this.#clock, patience);
    const ask = async (): Promise<boolean> => {
      const client = await endpoint.client(ms);
      const deadline = new Date(Date.now() + ms);
      const { header } = await client.cluster.memberList({}, { deadline });
      return header.cluster_id === clusterId;
    };
    return await within(this.#clock, ms, url, ask())
      .catch(() => false)
      .finally(() => endpoint.close());
  }

  /** Starts over with these endpoints. What is known of the etcd cluster's identity stays. */
  #configure(urls: readonly string[]): void {
    if (this.#closing.signal.aborted) return;
    this.#configured = this.#endpointsAt(urls);
    const members: EtcdMembers = new EtcdMembers(
      this.#clock,
      this.#configured.map(({ url }) => url),
      (url, clusterId) => this.#isMember(url, clusterId),
      (found) => {
        if (this.#members === members) this.#useDiscovered(found);
      },
      this.#kept,
    );
    this.#members = members;
    this.#use(this.#configured);
  }

  #useDiscovered({ clusterId, count, urls }: DiscoveredMembers): void {
    if (this.#closing.signal.aborted) return;
    this.#use([...this.#configured, ...this.#endpointsAt(urls)]);
    this.#memberCount = count;
    this.#histories.recall(clusterId);
  }

  #endpointsAt(urls: readonly string[]): readonly Endpoint[] {
    return urls.map((url) => this.#endpoints.find((one) => one.url === url) ?? this.#endpoint(url));
  }

  #use(endpoints: readonly Endpoint[]): void {
    const before = this.#endpoints;
    this.#endpoints = endpoints;
    this.#histories.endpoints = endpoints.length;
    this.#preferred = endpoints.find((one) => one === this.#preferred) ?? endpoints[0];
    for (const gone of before.filter((one) => !this.#endpoints.includes(one))) gone.close();
    // A pending lookup would delay the exit of a command.
    if (this.#connectMs === 0) for (const endpoint of endpoints) endpoint.prefetch();
  }

  #attemptMs(timeoutMs: number): number {
    const share = timeoutMs / Math.max(this.#configured.length, this.#memberCount);
    return Math.max(ATTEMPT_MS.least, Math.min(ATTEMPT_MS.most, share));
  }

  /**
   * The order of attempts: connected endpoints from the preferred one on, then suspect ones, then unresponsive ones.
   */
  #order(): readonly Endpoint[] {
    const from = Math.max(0, this.#endpoints.indexOf(this.#preferred as Endpoint));
    const all = [...this.#endpoints.slice(from), ...this.#endpoints.slice(0, from)];
    const rank = ({ silent, suspect }: Endpoint): number => (silent ? 2 : Number(suspect));
    return all.sort((one, other) => rank(one) - rank(other));
  }

  /** Null: another endpoint has answered meanwhile. */
  #attempt<T extends { readonly header: IResponseHeader }>(
    endpoint: Endpoint,
    call: Call<T>,
    hedged: boolean,
  ): Promise<{ answer: T } | { failed: Failure & { kind: 'elsewhere' } } | null> {
    const { what, kind, attemptMs, end } = call;
    let logins = 0;
    return retry({ on: ASK_AGAIN }, async (retries) => {
      const raftTerm = this.#lastHeader?.raftTerm ?? Number.POSITIVE_INFINITY;
      let client: Etcd3 | null = null;
      try {
        const left = Math.max(1, end - this.#clock.now());
        client = await endpoint.client(Math.min(left, attemptMs, PROBE_MS));
        if (call.over) return null;
        const answer = await this.#send(endpoint, client, call);
        endpoint.silent = false;
        if (call.over) return null;
        this.#check(endpoint, plainHeader(answer.header), call, hedged);
        call.over = true;
        this.#answered(endpoint, client, answer.header);
        return { answer };
      } catch (error) {
        const failure = failureOf(error);
        if (failure.kind === 'elsewhere') {
          if (kind === 'read' && retries === 0 && isLeaderChange(failure)) throw new AskAgain();
          // A member that has answered in a later term is healthy: it had forwarded this request to a lost leader.
          if (!(isTimeout(error) && endpoint.raftTerm > raftTerm))
            endpoint.suspectNow(client, failure.message);
          const mayHaveHappened = failure.mayHaveHappened && client !== null;
          return call.over ? null : { failed: { ...failure, mayHaveHappened } };
        }
        if (call.over) return null;
        const again = this.#logins.mayHelp(failure, logins);
        if (!again || client === null || this.#clock.now() >= end) {
          // The endpoint that was asked first may still accept the request.
          if (hedged) return null;
          this.#logins.failed(failure);
          throw this.#finalError(what, failure, error);
        }
        logins += 1;
        endpoint.renewLogin(client, failure.kind === 'login');
        throw new AskAgain();
      }
    });
  }

  #answered(endpoint: Endpoint, client: Etcd3, header: IResponseHeader): void {
    this.#lastHeader = plainHeader(header);
    endpoint.raftTerm = this.#lastHeader.raftTerm;
    this.#members?.answered(endpoint.url, header.member_id, client);
    this.#logins.worked();
    if (this.#preferred === endpoint) return;
    this.#preferred = endpoint;
    for (const listener of [...this.#moveListeners]) listener();
  }

  /** Waits for as long as this endpoint has lately needed, within the time of the call. */
  async #send<T>(endpoint: Endpoint, client: Etcd3, call: Call<T>): Promise<T> {
    const writes = call.kind === 'write';
    const latency = writes ? endpoint.writes : endpoint.reads;
    const from = this.#clock.now();
    const left = Math.max(1, call.end - from);
    const limit = (): number => Math.min(left, latency.limit(endpoint.reads.limit(call.attemptMs)));
    const limitMs = limit();
    // An abandoned read keeps running, because only a late response distinguishes a slow member from one without a
    // quorum, which must not get more time. A write must not take effect late, so it is cancelled and the next one gets
    // a longer limit.
    const deadline = new Date(Date.now() + (writes ? limitMs : left));
    const answered = call.attempt(client, { deadline }).then((answer) => {
      latency.took(this.#clock.now() - from);
      return answer;
    });
    try {
      return await withinLimit(this.#clock, () => limit() + GRACE_MS, call.what, answered);
    } catch (error) {
      if (isTimeout(error) && writes) latency.took(limitMs);
      if (isTimeout(error) && !writes) latency.forget();
      throw error;
    }
  }

  /** @throws OtherStore, StaleAnswer */
  #check(
    endpoint: Endpoint,
    header: Header,
    { kind, options }: Call<unknown>,
    hedged: boolean,
  ): void {
    // An etcd cluster that is merely late must not be given up for another one.
    const premature = hedged && header.clusterId !== this.#lastHeader?.clusterId;
    if (
      premature ||
      this.#histories.isForeignEndpoint(this.#endpoints.indexOf(endpoint), header, options)
    )
      throw new OtherStore(
        'belongs to a different etcd cluster; ignored until leases in the previous cluster have expired or most endpoints report the new one; check etcd3.hosts',
      );
    const refusal = this.#histories.refusal(header, kind, options);
    if (refusal !== null) throw new StaleAnswer(refusal);
  }

  #finalError(what: string, failure: Failure, cause: unknown): Error {
    const message = `${what}: ${failure.message}`;
    if (failure.kind === 'leaseGone') return new LeaseGone(message, { cause });
    const code = 'code' in failure ? failure.code : 'FAILED_PRECONDITION';
    return new StoreRefused(code, message, { cause });
  }

  #unavailable(
    what: string,
    failures: ReadonlyMap<Endpoint, string>,
    mayHaveHappened: boolean,
  ): Error {
    const reasons = [...failures.values(), this.#discovery?.problem].filter(Boolean).join('; ');
    const why = this.#closing.signal.aborted
      ? 'the client is closed'
      : reasons || 'timed out before the request was sent';
    return new StoreUnavailable(`etcd: ${what}: ${why}`, mayHaveHappened);
  }
}

function withUrl(url: string, message: string): string {
  return message.startsWith(url) ? message : `${url}: ${message}`;
}

function loginOf({ username, password }: EtcdOptions): Login | null {
  return username === undefined ? null : { username, password: password ?? '' };
}

function plainHeader(header: IResponseHeader): Header {
  return {
    clusterId: header.cluster_id,
    revision: Number(header.revision),
    raftTerm: Number(header.raft_term),
  };
}
