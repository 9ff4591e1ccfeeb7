/**
 * Queries the other members over REST, in parallel and with limits on time and size. A status request is
 * not retried. An invalid response counts as unknown, never as an LSN of zero (rule S4).
 */

import type { IncomingMessage } from 'node:http';
import { handleWhen, retry } from 'cockatiel';
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import {
  bodyOf,
  type Credentials,
  exchange,
  type PeerTls,
  type RequestPayload,
} from '../base/net/http.ts';
import { parseJson } from '../core/model/input-limits.ts';
import type { PeerFacts } from '../core/model/model.ts';
import {
  lagOf,
  REPLAY_OBSTACLES,
  type ReplayLag,
  type ReplayObstacle,
} from '../core/model/replay-obstacle.ts';
import { parseTags } from '../core/model/tags.ts';
import type { LinkTrial } from '../core/model/takeover.ts';
import {
  acceptsConnections,
  type LeaderProbe,
  type OnReport,
  type ProbeTarget,
  SocketProbe,
} from './leader-probe.ts';
import { tryLink } from './link-trial.ts';
import type { MemberAddress } from './member-status.ts';

export type { PeerTls } from '../base/net/http.ts';

export interface Peers {
  /** Gets each member's status, in the order given. Takes at most `timeoutMs` in total and never rejects. */
  ask(members: readonly MemberAddress[], timeoutMs: number): Promise<PeerFacts[]>;
  /**
   * Sends `POST /failsafe` to each member, asking to remain primary while etcd is unreachable. Returns the
   * replies in the order given. Takes at most `timeoutMs` in total and never rejects.
   */
  failsafe(
    members: readonly MemberAddress[],
    body: Readonly<Record<string, unknown>>,
    timeoutMs: number,
  ): Promise<FailsafeAnswer[]>;
  /** Whether that address gives any HTTP response, or completes a TLS handshake, within `timeoutMs`. */
  liveness(apiUrl: string, timeoutMs: number): Promise<boolean>;
  /** @param onClosed a hint that the leader's daemon may have died */
  probe(target: ProbeTarget, onClosed: () => void, onReport?: OnReport): LeaderProbe;
  /** Whether the member's machine accepts a TCP connection for its daemon or PostgreSQL. True if unknown. Never rejects. */
  accepts(target: ProbeTarget, timeoutMs: number): Promise<boolean>;
  /** Tries the link to the member with many and large packets. Takes up to 2 s, and never rejects. */
  tryLink(target: ProbeTarget): Promise<LinkTrial>;
}

export interface FailsafeAnswer {
  readonly name: string;
  readonly accepted: boolean;
  /** The reason for a refusal, or '' if the request was accepted. */
  readonly why: string;
  /** The member's LSN in bytes, or null if it reported none. */
  readonly position: number | null;
}

type Answer = PeerFacts['answer'];

export interface PeerAccess {
  readonly credentials: Credentials;
  readonly tls: PeerTls;
}

export class HttpPeers implements Peers {
  readonly #access: () => PeerAccess;

  /** @param access is called for each request, so that a reload takes effect */
  constructor(access: () => PeerAccess) {
    this.#access = access;
  }

  ask(members: readonly MemberAddress[], timeoutMs: number): Promise<PeerFacts[]> {
    const { tls } = this.#access();
    return Promise.all(
      members.map(async ({ name, apiUrl }) => await askOne(name, apiUrl, timeoutMs, tls)),
    );
  }

  failsafe(
    members: readonly MemberAddress[],
    body: Readonly<Record<string, unknown>>,
    timeoutMs: number,
  ): Promise<FailsafeAnswer[]> {
    const { tls, credentials } = this.#access();
    const post = { method: 'POST', body: JSON.stringify(body), credentials };
    return Promise.all(members.map((member) => requestFailsafe(member, post, timeoutMs, tls)));
  }

  probe(target: ProbeTarget, onClosed: () => void, onReport?: OnReport): LeaderProbe {
    return new SocketProbe(target, () => this.#access().tls, onClosed, onReport);
  }

  accepts(target: ProbeTarget, timeoutMs: number): Promise<boolean> {
    return acceptsConnections(target, timeoutMs);
  }

  tryLink(target: ProbeTarget): Promise<LinkTrial> {
    return tryLink(target, this.#access().tls);
  }

  async liveness(apiUrl: string, timeoutMs: number): Promise<boolean> {
    // Only the presence of a server matters, so certificate errors on either side are ignored.
    const tls = { ...this.#access().tls, insecure: true };
    let secured = false;
    const onSecured = (): void => {
      secured = true;
    };
    try {
      const url = new URL('/liveness', apiUrl);
      await exchange({ url, tls, onSecured }, timeoutMs, async () => undefined);
      return true;
    } catch {
      return secured;
    }
  }
}

async function askOne(
  name: string,
  apiUrl: string | null,
  timeoutMs: number,
  tls: PeerTls,
): Promise<PeerFacts> {
  if (apiUrl === null) return { name, answer: unknown('it publishes no api_url') };
  try {
    const question = { url: new URL(apiUrl), tls, patienceMs: timeoutMs };
    return peerFacts(name, await exchange(question, timeoutMs, readBody));
  } catch (error) {
    return { name, answer: unknown(messageOf(error)) };
  }
}

/** Retries once in the remaining time if there was no response at all. */
async function requestFailsafe(
  { name, apiUrl }: MemberAddress,
  sent: RequestPayload,
  timeoutMs: number,
  tls: PeerTls,
): Promise<FailsafeAnswer> {
  const refused = (why: string): FailsafeAnswer => ({ name, accepted: false, why, position: null });
  if (apiUrl === null || !URL.canParse(apiUrl)) return refused('its api_url is missing or invalid');
  const until = performance.now() + timeoutMs;
  const attempt = (): Promise<FailsafeAnswer> =>
    exchange(
      { url: new URL('/failsafe', apiUrl), tls, sent },
      Math.max(1, until - performance.now()),
      (response) => readAcceptance(name, response),
    );
  // cockatiel's maxAttempts counts the retries.
  const policy = retry(
    handleWhen(() => performance.now() < until),
    { maxAttempts: 1 },
  );
  // The first error names the cause; the second may only be the deadline.
  let first: unknown;
  policy.onRetry((failure) => {
    if ('error' in failure) first = failure.error;
  });
  return policy.execute(attempt).catch((last: unknown) => refused(messageOf(first ?? last)));
}

async function readAcceptance(name: string, response: IncomingMessage): Promise<FailsafeAnswer> {
  const text = await bodyOf(response);
  const lsn = response.headers.lsn;
  const position = typeof lsn === 'string' && /^\d{1,16}$/.test(lsn) ? Number(lsn) : null;
  const accepted = response.statusCode === 200 && text === 'Accepted';
  const excerpt = text.replace(/\s+/g, ' ').slice(0, 200);
  return { name, accepted, why: accepted ? '' : `${response.statusCode} ${excerpt}`, position };
}

async function readBody(response: IncomingMessage): Promise<string> {
  if (response.statusCode !== 200) throw new Error(`HTTP status ${response.statusCode}`);
  return await bodyOf(response);
}

const Position = z.number().int().nonnegative();

const Xlog = z.object({
  location: Position.nullish(),
  received_location: Position.nullish(),
  replayed_location: Position.nullish(),
  paused: z.boolean().nullish().catch(null),
});

/** The fields of `GET /patroni` that Tenure reads. Others are ignored. */
const StatusBody = z.object({
  role: z.string().optional(),
  xlog: Xlog.nullish(),
  /** The name of `xlog` in some versions. */
  wal: Xlog.nullish(),
  timeline: z.number().int().nullish(),
  tags: z.record(z.string(), z.unknown()).nullish(),
  watchdog_failed: z.boolean().optional(),
  patroni: z.object({ name: z.string().optional() }).optional(),
  replication_state: z.string().nullish(),
  tenure: z
    .object({
      receiving: z.boolean().optional(),
      disk_stalled: z.boolean().optional(),
      login_worked_ms: z.number().nonnegative().optional().catch(undefined),
      flush_ms: z.number().nonnegative().optional().catch(undefined),
      cpu_wait_ratio: z.number().nonnegative().optional().catch(undefined),
      replay: z.enum(REPLAY_OBSTACLES).optional().catch(undefined),
    })
    .optional(),
});

const PeerReportBody = z.object({
  patroni: z.object({ name: z.string() }),
  tenure: z.object({
    lease: z
      .object({ holder: z.string().nullish(), time_left_ms: z.number().nullish() })
      .optional(),
    claimed: z.number().int().nonnegative().optional(),
    may_write: z.boolean().optional(),
    promised_to: z.string().optional(),
    wal_unverified_ms: z.number().nonnegative().optional(),
    wal_end: z.enum(['recovering', 'unknown']).optional().catch('unknown'),
    store_read_ms: z.number().nonnegative().optional(),
    new_store: z.object({ ms: z.number().nonnegative(), leader: z.string().nullable() }).optional(),
    sync: z
      .object({
        revision: z.number().int().positive(),
        timeline: z.number().int().nonnegative().optional(),
        leader: z.string(),
        standbys: z.array(z.string()),
        quorum: z.number().int().nonnegative(),
      })
      .optional(),
  }),
});

/** Parses a response to `GET /patroni`. The field `told` is Tenure's peer report. Never throws. */
export function peerFacts(name: string, text: string): PeerFacts {
  const json = parseJson(text);
  if (json === undefined) return { name, answer: unknown('the response is not JSON') };
  const answer = answerOf(name, json);
  try {
    const { patroni, tenure } = PeerReportBody.parse(json);
    const {
      lease,
      new_store: newStore,
      may_write: mayWrite,
      promised_to: promisedTo,
      store_read_ms: readMs,
      wal_unverified_ms: unverifiedMs,
      wal_end: walEnd,
      ...rest
    } = tenure;
    const leadsMs = lease?.time_left_ms ?? 0;
    const told = {
      ...rest,
      ...(leadsMs > 0 && { leadsMs }),
      ...(mayWrite && { mayWrite }),
      ...(promisedTo && { promisedTo }),
      ...(readMs && { readMs }),
      ...(unverifiedMs !== undefined && { unverifiedMs }),
      ...(walEnd && { walEnd }),
      ...(lease?.holder && { holder: lease.holder }),
      ...(newStore && { newStore }),
    };
    if (patroni.name === name) return { name, answer, told };
  } catch {
    // A Patroni member sends no peer report.
  }
  return { name, answer };
}

/** Parses the status of the Tenure or Patroni member that is expected to be `name`. Never throws. */
function answerOf(name: string, json: unknown): Answer {
  const parsed = StatusBody.safeParse(json);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    return unknown(`the response has a bad ${issue?.path.join('.') || 'shape'}: ${issue?.message}`);
  }
  const { role, timeline, tags, watchdog_failed, replication_state, patroni, tenure } = parsed.data;
  // After an address is reused, one member's LSN must not be attributed to another.
  if (patroni?.name !== undefined && patroni.name !== name) {
    return unknown(`the answer is from ${patroni.name}`);
  }
  const xlog = parsed.data.xlog ?? parsed.data.wal;
  if (!xlog) return unknown('its PostgreSQL gives no answer: no xlog');
  const inRecovery = !(xlog.location || role === 'master' || role === 'primary');
  const position = inRecovery
    ? furthest(xlog.received_location, xlog.replayed_location)
    : (xlog.location ?? 0); // A primary must be recognized even without an LSN.
  if (position === null) return unknown('the response has no position in the WAL');
  const replay = inRecovery ? replayOf(position, xlog, tenure?.replay) : undefined;
  return {
    known: true,
    value: {
      inRecovery,
      position,
      // Some versions report an unknown timeline as 0.
      timeline: timeline || null,
      tags: parseTags(tags ?? {}),
      watchdogFailed: watchdog_failed === true,
      ...(tenure?.disk_stalled && { diskStalled: true }),
      ...(tenure?.login_worked_ms !== undefined && { loginWorkedMs: tenure.login_worked_ms }),
      flushMs: tenure?.flush_ms,
      cpuWaitRatio: tenure?.cpu_wait_ratio,
      receiving: tenure?.receiving ?? replication_state === 'streaming',
      ...(replay && { replay }),
    },
  };
}

function replayOf(
  position: number,
  { replayed_location: replayed, paused }: z.infer<typeof Xlog>,
  obstacle: ReplayObstacle | undefined,
): ReplayLag | undefined {
  return lagOf(position - (replayed || position), obstacle ?? (paused ? 'paused' : null));
}

function furthest(...positions: readonly (number | null | undefined)[]): number | null {
  const known = positions.filter((position) => typeof position === 'number');
  return known.length === 0 ? null : Math.max(...known);
}

function unknown(why: string): Answer {
  return { known: false, why };
}
