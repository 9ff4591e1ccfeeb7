/** A member's part when `tenurectl rejoin-site` clones a whole standby site. It carries out site-copy-step.ts. */

import { join } from 'node:path';
import * as z from 'zod';
import { within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { readIfThere, removeIfThere, writeAtomically } from '../base/files.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, SiteCopy } from '../core/model/cluster.ts';
import type { PostgresFacts, Upstream } from '../core/model/model.ts';
import { upstreamOf } from '../core/situation.ts';
import { remoteServersOf } from '../core/standby-cluster/remote.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import { timeoutsOf } from '../postgres/parts.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { sizeOf } from '../postgres/reserve/room.ts';
import type { MemberContext } from '../replacement/context.ts';
import { Driver } from '../replacement/driver.ts';
import { type JournalFile, openJournal } from '../replacement/journal.ts';
import { forgetFormerData } from '../replacement/member-state.ts';
import type { ClusterStore } from '../store/cluster.ts';
import { discardAll } from '../upgrade/directories.ts';
import { findBinDir } from '../upgrade/programs.ts';
import {
  discardKept,
  giveUpData,
  keepsData,
  presentData,
  putBack,
  useVersion,
  whyNotKept,
} from './site-copy-data.ts';
import {
  type Discards,
  discardsOf,
  endsRollback,
  isWorthKeeping,
  type PresentData,
} from './site-copy-discards.ts';
import {
  awaitsFirstCopy,
  hasFormerStatus,
  isAnyCloning,
  isPromoted,
  type Replace,
  type SiteCopyStep,
  siteCopyStep,
} from './site-copy-step.ts';

/** An order expires this long after it was given, or after the last clone at the site. */
export const ORDER_MS = 60 * 60_000;
const ANSWER_MS = 10_000;

/** The order outlives its entry in etcd, which a promotion removes. `former` describes the data that were given up. */
const journalSchema = z.object({
  order: z.object({
    id: z.string(),
    system: z.string(),
    version: z.int(),
    binDir: z.string().exactOptional(),
    members: z.array(z.string()).readonly(),
  }),
  former: z.object({ system: z.string(), version: z.int() }).nullable(),
});
type Journal = z.infer<typeof journalSchema>;

export interface Context extends MemberContext {
  readonly store: Pick<ClusterStore, 'read' | 'replaceInitialize' | 'dropStatus'>;
  readonly hasJob: () => boolean;
  /** Keeps the WAL of the commits that this member has and `upstream` lacks. */
  readonly keepDiscardedWal: (upstream: Upstream) => Promise<void>;
  /** Keeps PostgreSQL stopped and the leader key released. Null ends that. */
  readonly holdStopped: (why: string | null) => void;
}

/** Has the id of the last order that this member has obeyed, or has seen expire. */
const doneFile = ({ parts }: Context): string => join(parts.places.stateDir, 'site-copy');

const isEmpty = (data: PresentData): boolean => data.known && data.value === null;

export class SiteCopier {
  readonly #context: Context;
  readonly #journal: JournalFile<Journal>;
  readonly #driver: Driver<SiteCopyStep['do']>;
  readonly #lastSeen = new Map<string, number>();
  #doneId: string | null;
  /** What this daemon knows about the present order. */
  #known: { id: string; expiresAt: number; bytes?: number } | null = null;
  #obstacle: string | null = null;
  /** The checks for this order have passed, and have found the programs of its version. */
  #prepared: { readonly id: string; readonly binDir: string } | null = null;

  private constructor(context: Context, journal: JournalFile<Journal>, doneId: string | null) {
    this.#context = context;
    this.#journal = journal;
    this.#doneId = doneId;
    const failures = new WarnOnce((text) => context.parts.log('error', text));
    this.#driver = new Driver(context, (step, why) => {
      this.#obstacle = why;
      // The hold reports what keeps the data from being replaced.
      if (step !== 'replace') failures.warn(`a step of the site's clone failed (${step}): ${why}`);
    });
  }

  /** @throws Error the journal is damaged */
  static async load(context: Context, journalPath: string): Promise<SiteCopier> {
    const journal = await openJournal(journalPath, journalSchema, 'docs/design/state-files.md');
    return new SiteCopier(context, journal, await readIfThere(doneFile(context)));
  }

  /**
   * In each HA cycle, before the decision.
   * @param givenAfter when this daemon last read etcd without the order; null: it was there from the start
   */
  async see(
    view: ClusterView,
    postgres: PostgresFacts,
    givenAfter: number | null,
  ): Promise<ExclusiveWork | null> {
    const order = this.#orderIn(view);
    if (order === null) return this.#hold(null);
    // The disk may hang, and the kept data may be half deleted.
    if (postgres.dataDirectory.kind === 'unreadable' || this.#driver.running.has('finish'))
      return null;
    await this.#note(order, view, givenAfter);
    const step = await this.#decide(order, view, postgres);
    // After a failure, the next cycle tries again.
    if (this.#isInForce(order, view) && hasFormerStatus(view))
      await this.#context.store.dropStatus().catch(() => undefined);
    const binDir = this.#prepared?.id === order.id ? this.#prepared.binDir : null;
    this.#prepared = null;
    if (step.do === 'replace') {
      this.#hold(this.#obstacle ?? 'asking the servers that have the new data');
      // The hold first stops PostgreSQL, and lets a rewind end.
      if (postgres.postmaster.kind !== 'none' || this.#context.hasJob()) return null;
      if (binDir !== null) return this.#exclusively(step, order, postgres, binDir);
      if (!this.#driver.running.has('replace'))
        this.#driver.start('replace', async () => {
          this.#prepared = { id: order.id, binDir: await this.#prepare(order, view, step) };
        });
      return null;
    }
    this.#obstacle = null;
    this.#hold('why' in step ? step.why : null);
    if (step.do === 'finish') this.#driver.start('finish', () => this.#finish(order));
    return step.do === 'undo' || step.do === 'adopt'
      ? this.#exclusively(step, order, postgres)
      : null;
  }

  #hold(why: string | null): null {
    this.#context.holdStopped(why && `rejoin-site has not replaced this member's data yet: ${why}`);
    return null;
  }

  #orderIn({ otherSite }: ClusterView): SiteCopy | null {
    const { copy } = otherSite ?? {};
    const { order = null } = this.#journal.entry ?? {};
    const isOpen = copy?.id !== this.#doneId || copy.id === order?.id;
    return copy?.members.includes(this.#context.name) && isOpen ? copy : order;
  }

  /**
   * The order has no date, and clocks differ. A daemon that has not seen it arrive therefore takes it for expired,
   * unless the site is still waiting for its first new copy.
   */
  async #note(order: SiteCopy, view: ClusterView, givenAfter: number | null): Promise<void> {
    const { parts } = this.#context;
    const now = parts.clock.now();
    const { entry } = this.#journal;
    if (entry?.order.id !== order.id)
      await this.#journal.write({ order, former: entry?.former ?? null });
    if (this.#known?.id !== order.id) {
      const hasNoData = isEmpty(await presentData(parts));
      const since = awaitsFirstCopy(this.#context.name, view, hasNoData) ? now : givenAfter;
      this.#known = { id: order.id, expiresAt: since === null ? now : since + ORDER_MS };
    }
    if (now < this.#known.expiresAt && isAnyCloning(view)) this.#known.expiresAt = now + ORDER_MS;
    for (const { name } of view.members)
      if (order.members.includes(name)) this.#lastSeen.set(name, now);
  }

  #isInForce({ id }: SiteCopy, { otherSite }: ClusterView): boolean {
    const now = this.#context.parts.clock.now();
    return otherSite?.copy?.id === id && now < (this.#known?.expiresAt ?? now);
  }

  async #decide(
    order: SiteCopy,
    view: ClusterView,
    postgres: PostgresFacts,
  ): Promise<SiteCopyStep> {
    const { name, parts, settings } = this.#context;
    const now = parts.clock.now();
    const data = await presentData(parts);
    const isAbsent = (one: string): boolean => !view.members.some((member) => member.name === one);
    return siteCopyStep({
      name,
      view,
      order,
      isExpired: !this.#isInForce(order, view),
      hasSwitched: this.#doneId === order.id,
      system: data.known ? { known: true, value: data.value?.system ?? null } : data,
      isHalfRewound: postgres.interrupted === 'rewind',
      formerSystem: this.#journal.entry?.former?.system ?? null,
      keeps: await keepsData(parts),
      streams: this.#driver.facts(view, postgres).runs === 'standby',
      justLeft: [...this.#lastSeen].flatMap(([one, at]) =>
        isAbsent(one) && now - at < settings().ttlMs ? one : [],
      ),
    });
  }

  /** The slow checks, beside the HA loop. @returns the programs' directory @throws Error why the data must stay for now */
  async #prepare(order: SiteCopy, view: ClusterView, step: Replace): Promise<string> {
    const { parts, keepDiscardedWal } = this.#context;
    const upstream = await this.#askSources(order, view, step);
    await this.#discards(order, step, await presentData(parts));
    await keepDiscardedWal(upstream);
    return await findBinDir(parts, order.version, order.binDir);
  }

  /** @throws Error the data can be neither kept nor deleted */
  async #discards(
    order: SiteCopy,
    { hasOtherCopy }: Replace,
    present: PresentData,
  ): Promise<Discards> {
    const { parts } = this.#context;
    const deleteFirst = order.deleteFirst === true;
    const copies = { deleteFirst, present, keeps: await keepsData(parts), hasOtherCopy };
    const obstacle = isWorthKeeping(copies) ? await whyNotKept(parts, await this.#size()) : null;
    const discards = discardsOf(copies, obstacle);
    if ('refusal' in discards) throw new Error(discards.refusal);
    return discards;
  }

  async #size(): Promise<number> {
    const known = this.#known;
    const bytes = known?.bytes ?? (await sizeOf(await realDataDir(this.#context.parts.places)));
    if (known !== null) known.bytes = bytes;
    return bytes;
  }

  /**
   * @returns the server whose history replaces this member's
   * @throws Error the primary site's primary, or the leader that has its copy, does not answer now
   */
  async #askSources(order: SiteCopy, view: ClusterView, { leader }: Replace): Promise<Upstream> {
    const { parts, settings } = this.#context;
    const answers = async (server: Upstream, asPrimary: boolean): Promise<Upstream> => {
      const asked = parts.upstreams.ask(server, ANSWER_MS);
      const { systemIdentifier, inRecovery } = await within(
        parts.clock,
        ANSWER_MS,
        server.name,
        asked,
      );
      if (systemIdentifier !== order.system) throw new Error(`${server.name} has other data`);
      if (asPrimary && inRecovery) throw new Error(`${server.name} is a standby`);
      return server;
    };
    const local = leader && upstreamOf(leader);
    if (leader !== null && local === null)
      throw new Error(`${leader.name} has not published a usable conn_url`);
    if (local !== null) await answers(local, isPromoted(view));
    if (local !== null && (isPromoted(view) || isEmpty(await presentData(parts)))) return local;
    const servers = remoteServersOf(settings()) ?? [];
    return await Promise.any(servers.map((server) => answers(server, true))).catch(
      ({ errors }: AggregateError) => {
        const why = errors.map(messageOf).join('; ') || 'standby_cluster has no host';
        throw new Error(
          `the primary site has no primary that answers (${why}). If it is lost, run tenurectl promote-cluster, which gives up what this site lacks`,
        );
      },
    );
  }

  /** Decides again from a new read, when no job can change the data directory any more. */
  #exclusively(
    { do: kind }: SiteCopyStep,
    order: SiteCopy,
    postgres: PostgresFacts,
    binDir = '',
  ): ExclusiveWork {
    const { parts, store, endJob } = this.#context;
    const act = async (): Promise<boolean> => {
      await endJob();
      const view = await store.read();
      const step = await this.#decide(order, view, postgres);
      if (step.do !== kind) return false;
      if (step.do === 'adopt') return await this.#adopt(view, step.why);
      // Processes may have outlived their postmaster.
      const timeoutMs = timeoutsOf(parts).stallMs;
      await this.#context.postgres.stop('immediate', { becomeStandby: false, timeoutMs });
      if (step.do === 'replace') await this.#replace(order, view, step, binDir);
      else await this.#undo(order);
      return true;
    };
    return async () => {
      const acted = act();
      return (await this.#driver.succeeds(kind, acted.then())) && (await acted);
    };
  }

  async #replace(order: SiteCopy, view: ClusterView, step: Replace, binDir: string): Promise<void> {
    const { parts, nodeState } = this.#context;
    const present = await presentData(parts);
    const discards = await this.#discards(order, step, present);
    await this.#askSources(order, view, step);
    const former = (present.known ? present.value : null) ?? this.#journal.entry?.former ?? null;
    await this.#journal.write({ order, former });
    await giveUpData(parts, discards);
    await useVersion(parts, order, binDir, former);
    await forgetFormerData(nodeState);
    await this.#markDone(order);
  }

  async #undo(order: SiteCopy): Promise<void> {
    await removeIfThere(doneFile(this.#context));
    this.#doneId = null;
    await putBack(this.#context.parts, this.#journal.entry?.former ?? null);
    await this.#journal.write({ order, former: null });
  }

  /** Lets `/initialize` name this member's data again, so that it can be elected. The daemon need not start again. */
  async #adopt({ initialize }: ClusterView, why: string): Promise<false> {
    const { parts, store } = this.#context;
    const data = await presentData(parts);
    if (!data.known || data.value === null || initialize.kind !== 'initialized') return false;
    const { system } = data.value;
    if (await store.replaceInitialize(initialize.modRevision, system))
      parts.log('warning', `going on with the data of system identifier ${system}: ${why}`);
    return false;
  }

  async #finish(order: SiteCopy): Promise<void> {
    const { parts } = this.#context;
    const { former = null } = this.#journal.entry ?? {};
    const ends = endsRollback(former, await presentData(parts));
    if (!ends.known) throw new Error(`the new copy cannot be read: ${ends.why}`);
    await discardKept(parts);
    if (ends.value) await discardAll(await realDataDir(parts.places), null, parts.log);
    await this.#markDone(order);
    await this.#journal.write(null);
  }

  async #markDone({ id }: SiteCopy): Promise<void> {
    await writeAtomically(doneFile(this.#context), id, 0o600);
    this.#doneId = id;
  }
}
