/** Three notifiers with a manual clock, and a network and receivers in memory. */
import { setImmediate } from 'node:timers/promises';
import type { DiscardedCommits } from '../../src/base/discarded-commits.ts';
import type { NotifySettings } from '../../src/config/notifications.ts';
import type { Outgoing } from '../../src/notify/message.ts';
import { Notifier } from '../../src/notify/notifier.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import type { FailoverRecord } from '../../src/protocol/failover-record.ts';
import type { TrackedFinding } from '../../src/protocol/health.ts';
import { ManualClock } from '../store/manual-clock.ts';

export const NAMES = ['db1', 'db2', 'db3'];
export const ALL_WELL = 'db1 accepts writes, and each commit is on 2 machines.';
export const SET = { known: true, value: 'set' } as const;

type Attempt = Partial<Outgoing> & { readonly receiver: string; readonly sender: string };

export class Members {
  readonly clock = new ManualClock();
  readonly running = new Map<string, Notifier>();
  readonly files = new Map<string, string>();
  readonly attempts: Attempt[] = [];
  readonly delivered: Attempt[] = [];
  readonly log: string[] = [];
  settings: NotifySettings = { webhook: SET };
  findings: TrackedFinding[] = [];
  /** What only one member sees. */
  ownFindings: Record<string, TrackedFinding[]> = {};
  failovers: FailoverRecord[] = [];
  discarded: Record<string, DiscardedCommits[]> = {};
  /** Empty: nobody holds the leader key. */
  primary = 'db1';
  hasEtcd = true;
  cutOff = '';
  /** Each is `FROM TO`. */
  brokenLinks: string[] = [];
  etcdReadAt = 'then';
  verdict = { writes: 'work', copies: 2, commits: ALL_WELL };
  confirming = false;
  peerRequests = 0;
  answer: (attempt: Attempt) => 'ok' | 'down' | 'refuse' | 'hang' = () => 'ok';
  readonly #hasReadEtcd = new Set<string>();

  get told(): string[] {
    return this.delivered.map(({ state, event, title }) => `${state ?? event} ${title}`);
  }

  start(name: string): void {
    if (this.hasEtcd) this.#hasReadEtcd.add(name);
    const notifier = new Notifier({
      cluster: 'shop',
      name,
      clock: this.clock,
      log: (level, text) => void this.log.push(`${level} ${text}`),
      settings: () => this.settings,
      failovers: () => this.failovers,
      discarded: () => this.discarded[name] ?? [],
      members: () => this.#knownTo(name).map((one) => ({ name: one, apiUrl: one })),
      isPrimary: () => this.primary === name,
      file: {
        load: async () => this.files.get(name) ?? null,
        save: async (text) => void this.files.set(name, text),
      },
      askPeer: async (peer) => {
        this.peerRequests++;
        if (!this.#reaches(name, peer)) return 'unreachable';
        return this.running.get(peer)?.peerState() ?? 'unreachable';
      },
      transport: {
        send: async (receiver, message, signal) => {
          const attempt = { ...message, receiver, sender: name };
          const answer = this.answer(attempt);
          this.attempts.push(attempt);
          if (answer === 'hang') await this.clock.wait(10_000, signal);
          if (answer === 'ok') this.delivered.push(attempt);
          return { ok: answer === 'ok', text: answer, refused: answer === 'refuse' };
        },
      },
    });
    this.running.set(name, notifier);
  }

  kill(name: string): void {
    this.running.get(name)?.close();
    this.running.delete(name);
    this.#hasReadEtcd.delete(name);
  }

  /** Each member runs its checks every 15 s, at a different moment. */
  async pass(seconds: number, until = (): boolean => false): Promise<void> {
    for (let left = seconds; left > 0 && !until(); left--) {
      const name = NAMES[((this.clock.now() / 1000) % 15) / 5] ?? '';
      this.running.get(name)?.observe(this.status(name));
      this.clock.advance(1000);
      await setImmediate();
    }
  }

  status(name: string): ClusterStatus {
    const reachable = this.hasEtcd && this.cutOff !== name;
    const findings = [...this.findings, ...(this.ownFindings[name] ?? [])];
    return {
      source: name,
      collectedAt: this.clock.wall().toISOString(),
      leader: this.primary ? { name: this.primary } : null,
      etcd: { reachable, lastReadAt: this.#hasReadEtcd.has(name) ? this.etcdReadAt : null },
      members: this.#knownTo(name).map((one) => ({
        name: one,
        ...this.#seenBy(name, one),
        notifications: this.running.get(one)?.receivers(),
      })),
      health: { checkedAt: 'now', findings, verdict: this.verdict, confirming: this.confirming },
    } as unknown as ClusterStatus;
  }

  #reaches(name: string, peer: string): boolean {
    const isCut =
      [name, peer].includes(this.cutOff) || this.brokenLinks.includes(`${name} ${peer}`);
    return name === peer || (!isCut && this.running.has(peer));
  }

  #seenBy(name: string, member: string): object {
    if (!this.#reaches(name, member)) return { state: 'unknown', server: null, replication: null };
    const inRecovery = member !== this.primary;
    const replication = inRecovery ? { upstream: this.primary } : null;
    return { state: 'running', server: { inRecovery }, replication };
  }

  #knownTo(name: string): string[] {
    return this.#hasReadEtcd.has(name) ? NAMES : [name];
  }
}
