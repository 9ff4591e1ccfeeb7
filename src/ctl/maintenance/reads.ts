/** Takes the reads off a standby without cutting off a running query. */
import { messageOf } from '../../base/errors.ts';
import { valueAt } from '../../base/objects.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import { ANSWER_MS, fieldsOf } from '../../peers/member-status.ts';
import { type LiveCluster, type LiveMember, liveMember } from '../../procedures/members.ts';
import type { Session } from '../../procedures/session.ts';
import type { Statistics } from '../../protocol/statistics.ts';

/** A younger transaction is ordinary traffic, which a persistent connection never stops sending. */
const LONG_MS = 1000;
/** A member's statistics may be this old. */
const SAMPLE_MS = 1000;
/** The supplied HAProxy configurations notice a failed check within about a second. */
const NOTICE_MS = 2000;
/** While clients are still connected. It covers HAProxy's usual `inter 3s fall 3`. */
const SLOW_NOTICE_MS = 10_000;

type Clients = Statistics['clients'];

export interface Reads {
  readonly name: string;
  /** `unsupported`: Patroni, which also ignores `withoutReads`, or a daemon that refuses the login. */
  readonly clients: Clients | 'unsupported' | { readonly unknown: string };
  /** Since this command began to watch the member. */
  readonly watchedMs: number;
  /** Since `/replica` fails. Null: it passes. */
  readonly withdrawnMs: number | null;
}

/** Remembers when it began to watch a standby, and when its `/replica` began to fail. */
export class ReadWatch {
  readonly #session: Session;
  #watched: { readonly name: string; readonly since: number; withdrawnAt: number | null } | null =
    null;

  #oldest: { readonly id: string; readonly beganAt: number } | null = null;

  constructor(session: Session) {
    this.#session = session;
  }

  /** @returns null if `name` is null, or PostgreSQL is not known to run on that member */
  async observe(cluster: LiveCluster, name: string | null): Promise<Reads | null> {
    const { clock, members } = this.#session;
    const member = name === null ? null : liveMember(cluster, name);
    if (member?.live.state !== 'running') {
      this.#watched = null;
      return null;
    }
    if (this.#watched?.name !== member.name)
      this.#watched = { name: member.name, since: clock.now(), withdrawnAt: null };
    const watched = this.#watched;
    const [{ status }, clients] = await Promise.all([
      members.send(member, 'GET', 'replica', ANSWER_MS),
      clientsOf(this.#session, member),
    ]);
    const now = clock.now();
    watched.withdrawnAt = status === 200 ? null : (watched.withdrawnAt ?? now);
    const withdrawnMs = watched.withdrawnAt === null ? null : now - watched.withdrawnAt;
    const watchedMs = now - watched.since;
    return {
      name: member.name,
      clients: this.#withSteadyAge(clients, now),
      watchedMs,
      withdrawnMs,
    };
  }

  /** The reported age is that of the member's last sample, so a comparison with it would change back and forth. */
  #withSteadyAge(clients: Reads['clients'], now: number): Reads['clients'] {
    if (clients === 'unsupported' || 'unknown' in clients || clients.oldest === null)
      return clients;
    const { pid, startedAt, ageMs } = clients.oldest;
    const id = `${pid} ${startedAt}`;
    if (this.#oldest?.id !== id) this.#oldest = { id, beganAt: now - ageMs };
    return { ...clients, oldest: { ...clients.oldest, ageMs: now - this.#oldest.beganAt } };
  }
}

async function clientsOf({ members }: Session, member: LiveMember): Promise<Reads['clients']> {
  if (member.tenure === null) return 'unsupported';
  const answer = await members.send(member, 'GET', 'api/db/node', ANSWER_MS).catch(messageOf);
  if (typeof answer === 'string') return { unknown: answer };
  type Node = { monitor: { statistics: Statistics | null; problem: string | null } };
  const { monitor } = fieldsOf<Node>(answer.text);
  if (monitor === undefined) return 'unsupported';
  if (monitor.statistics === null) return { unknown: monitor.problem ?? 'no statistics' };
  return monitor.statistics.clients;
}

/** Can be spread into a step of the kind `wait`. */
export interface ReadsWait {
  readonly why: string;
  readonly withoutReads?: string;
  readonly advance?: number;
  /** The transaction that is waited for. Each new one restarts `--timeout`, so bound their sum by `watchedMs`. */
  readonly transaction?: string;
}

/**
 * What to wait for before the standby is stopped or promoted; null: nothing. Later steps must repeat `withoutReads`.
 * @param withdraw false keeps the standby in the load balancer, and waits for long transactions only
 */
export function readsWait(reads: Reads, withdraw = true): ReadsWait | null {
  const { name, clients, watchedMs, withdrawnMs } = reads;
  if (clients === 'unsupported') return null;
  // Some load balancers close the sessions of a server that fails its check. So a transaction that was already running
  // ends before the check fails.
  const waiting = transactionWait(reads, withdraw && withdrawnMs === null ? watchedMs : 0);
  if (waiting !== null)
    return withdraw && withdrawnMs !== null ? { ...waiting, withoutReads: name } : waiting;
  const noticeMs = 'count' in clients && clients.count === 0 ? NOTICE_MS : SLOW_NOTICE_MS;
  if (!withdraw || (withdrawnMs ?? 0) >= noticeMs) return null;
  return { why: `Draining ${name} of reads`, withoutReads: name, advance: withdrawnMs ?? 0 };
}

/** Waits for a long transaction, unless it began in the last `recentMs`. */
export function transactionWait({ name, clients }: Reads, recentMs: number): ReadsWait | null {
  if (clients === 'unsupported') return null;
  if ('unknown' in clients)
    return { why: `Waiting for the sessions of ${name}: ${clients.unknown}` };
  const leastMs = Math.max(LONG_MS, recentMs - SAMPLE_MS);
  if (clients.oldest === null || clients.oldest.ageMs < leastMs) return null;
  const { pid, application, startedAt } = clients.oldest;
  const transaction = `pid ${pid}, application ${JSON.stringify(application)}, since ${startedAt}`;
  return { why: `Waiting for a transaction on ${name} to end (${transaction})`, transaction };
}

/** Whether another standby passes `/replica`, as far as its state and tags tell, or the primary takes the reads. */
export function othersServeReads({ members, view }: LiveCluster, name: string): boolean {
  const values = view.config.kind === 'valid' ? view.config.values : {};
  if (parseBoolean(valueAt(values, ['tenure', 'reads_on_primary']))) return true;
  return members.some(
    ({ name: other, live, tags }) =>
      other !== name && live.state === 'running' && live.role === 'replica' && !tags.noloadbalance,
  );
}
