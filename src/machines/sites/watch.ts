/** The part of tenure-machine that asks the other site, and brings this one in line with it. */

import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { isObject, type Tree } from '../../base/objects.ts';
import { SingleFlight } from '../../base/single-flight.ts';
import { isPaused } from '../../core/model/cluster.ts';
import { type OtherSite, otherSiteSchema } from '../../protocol/other-site.ts';
import type { Snapshot } from '../cluster.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { machineRequest, noBody } from '../protocol.ts';
import { Refusal } from '../registry.ts';
import type { RotationFollower } from '../rotation/follower.ts';
import { merged } from '../secrets/secrets.ts';
import { updateSecrets } from '../secrets/store.ts';
import { LinkJudge } from './link.ts';
import { followingSection, withSiteSlot } from './link-keys.ts';
import type { Site } from './record.ts';
import { type Report, readServer, reportOf, sideSchema } from './report.ts';
import { changeConfig, changeSite, roleAt } from './role-store.ts';
import { type Role, roleOf, takesOver } from './roles.ts';
import { digestsOf, withChanges } from './settings.ts';
import { settleRole, stopWithoutDaemon, stopWithoutEtcd } from './stop-writes.ts';
import { askOtherSite, readSite, writeSiteFiles } from './trust.ts';
import { MoveSchedule, resumeMove } from './unfinished-move.ts';

/** The pauses between two requests. The other machines ask rarely, and only in case the speaker's service is down. */
const PAUSE_MS = { least: 250, unanswered: 1000, speaker: 5000, others: 30_000 };

const exchangeSchema = z.object({
  status: otherSiteSchema(),
  own: sideSchema,
  other: sideSchema.nullable(),
});

/** Its limit is long, because the machine may first have to finish a request to a site that does not answer. */
export const SITE_STATUS = machineRequest('/site/status', noBody, exchangeSchema, 20_000);

export type Exchange = z.infer<typeof exchangeSchema>;

interface Context extends DutyContext {
  readonly rotation: Pick<RotationFollower, 'presentPasswords' | 'adoptPasswords'>;
  /** Starts a round of tenure-machine's duties soon. */
  wake(): void;
}

export class SiteWatch implements Duty {
  readonly name = 'follow the other site';
  /** The result of the last request. Undefined: there is no other site, or this machine is not the speaker. */
  status: OtherSite | undefined;
  readonly #context: Context;
  readonly #judge = new LinkJudge();
  readonly #flight = new SingleFlight(() => this.#exchange());
  /**
   * A report that {@link follow} has yet to apply. That happens in a round, because only rounds change this machine's
   * files.
   */
  #unfollowed: Report | null = null;
  #otherSpeaker: string | undefined;
  readonly #moves = new MoveSchedule();
  #isResumingMove = false;
  /** The stamp and the speaker of this site's last report. Undefined: there is no other site. */
  #stamp: string | undefined;
  #changed = new AbortController();

  constructor(context: Context) {
    this.#context = context;
  }

  wake(): void {
    this.#changed.abort('changed');
  }

  /** Asks the other site now. @throws Refusal there is none */
  exchange(): Promise<Exchange> {
    return this.#flight.run();
  }

  /**
   * Asks the other site again and again. It never rejects, and leaves it to the rounds to report that etcd cannot be
   * read.
   */
  async run(isFinished: () => boolean): Promise<void> {
    while (!isFinished()) {
      this.#changed = new AbortController();
      const { signal } = this.#changed;
      const isLinked =
        this.#stamp !== undefined || existsSync(this.#context.cluster().machine.layout.site);
      const done = isLinked ? await this.exchange().catch(() => null) : null;
      if (done === null) this.status = undefined;
      const speaks = done?.own.speaker === this.#context.cluster().machine.address;
      const ownPause = done?.other ? PAUSE_MS.speaker : PAUSE_MS.unanswered;
      const pauseMs = speaks || (isLinked && done === null) ? ownPause : PAUSE_MS.others;
      await clock.wait(PAUSE_MS.least);
      await clock.wait(isLinked ? pauseMs : 3_600_000, signal);
    }
  }

  /**
   * Answers a request of the other site.
   * @param stamp the stamp of that site's own report
   */
  async answer(stamp: string | undefined): Promise<Report> {
    const cluster = this.#context.cluster();
    const snapshot = await cluster.read();
    const report = await this.report(snapshot);
    if (stamp !== undefined && stamp !== report.followed) this.wake();
    return { ...report, server: await readServer(cluster.machine, snapshot) };
  }

  async report(snapshot: Snapshot): Promise<Report> {
    const { cluster, rotation } = this.#context;
    return await reportOf(
      cluster().machine,
      snapshot,
      await rotation.presentPasswords(snapshot.registry),
    );
  }

  async follow(snapshot: Snapshot): Promise<void> {
    const cluster = this.#context.cluster();
    const { layout, witness, address } = cluster.machine;
    if (witness) return;
    let { site } = snapshot.registry;
    if (site === undefined) {
      // This machine has founded the site, or etcd has lost the registry.
      site = await readSite(layout);
      if (site === null) return;
      await cluster.update(({ registry }) => ({ site, ...registry }));
    }
    await stopWithoutDaemon(cluster, snapshot, this.#context.log);
    if (await writeSiteFiles(layout, site)) this.#context.requestReload();
    const own = site && (await this.report(snapshot));
    const stamp = own ? `${own.stamp} ${own.speaker}` : undefined;
    if (stamp !== this.#stamp) this.wake();
    this.#stamp = stamp;
    const { config } = snapshot.view;
    if (site === null || own?.speaker !== address || config.kind !== 'valid') return;
    if (!isDeepStrictEqual(config.values, withSiteSlot(config.values, true)))
      await changeConfig(cluster, (values, now) => withSiteSlot(values, Boolean(now)));
    const report = this.#unfollowed;
    if (report !== null) await this.#followReport(own.role, report);
    if (this.#unfollowed === report) this.#unfollowed = null;
  }

  async #exchange(): Promise<Exchange> {
    const { cluster: current, log, wake } = this.#context;
    const cluster = current();
    const { machine } = cluster;
    const snapshot = await cluster.read().catch(async (error: unknown) => {
      await stopWithoutEtcd(machine, log);
      throw error;
    });
    const { site } = snapshot.registry;
    if (!site) throw new Refusal('this cluster has no other site');
    const { other: description } = site;
    let own = await this.report(snapshot);
    const speaks = own.speaker === machine.address;
    // The primary's position is read before the standby's, so that a standby which keeps up is never seen to lag.
    if (own.leads) own.server = await readServer(machine, snapshot);
    const hints = { speaker: this.#otherSpeaker, stamp: speaks ? own.stamp : undefined };
    const asked = await askOtherSite(machine, description, hints);
    if (!own.leads) own.server = await readServer(machine, snapshot);
    const claim = asked.known ? asked.value : null;
    const other = claim === null || 'refusal' in claim ? null : claim;
    this.#otherSpeaker = claim?.speaker;
    // Only the speaker acts on the lack of an answer, because another machine may be the only one that is cut off.
    const taken = speaks || claim ? await settleRole(cluster, snapshot, claim, log) : null;
    if (taken?.transition)
      own = { ...(await this.report(await cluster.read())), server: own.server };
    if (speaks && !isPaused(snapshot.view)) this.#resumeMoveIfDue(own, other, site);
    this.#unfollowed = speaks && other?.stamp !== own.followed ? other : null;
    if (this.#unfollowed !== null) wake();
    const status = this.#judge.judge(
      own,
      description.scope,
      asked.known ? asked.value : asked.why,
      clock.wall().getTime(),
    );
    if (speaks && status.state !== this.status?.state)
      log(`other site: ${status.why ?? 'the standby site streams'}`);
    this.status = speaks ? status : undefined;
    return exchangeSchema.parse({ status, own, other });
  }

  #resumeMoveIfDue(own: Report, other: Report | null, { moveTo }: Site): void {
    const target = this.#isResumingMove ? null : this.#moves.due(own, other, moveTo, clock.now());
    if (target === null) return;
    const { cluster, log } = this.#context;
    this.#isResumingMove = true;
    void resumeMove(cluster().machine.layout, target, log).finally(() => {
      this.#isResumingMove = false;
    });
  }

  /** Every step can be repeated, and the last one records that all are done. */
  async #followReport(role: Role, other: Report): Promise<void> {
    const cluster = this.#context.cluster();
    const { description, passwords, secrets, settings } = other;
    const takes = takesOver(role, other);
    // The other site's machines are recorded first, because that list decides who may ask for the secrets.
    await changeSite(cluster, (site) => ({ ...site, other: description }));
    if (takes && passwords) await this.#context.rotation.adoptPasswords(passwords);
    if (takes)
      await updateSecrets(cluster, (own, now) =>
        roleAt(now) === role ? merged(own, secrets) : own,
      );
    const section = followingSection(description, cluster.machine.ports.postgres);
    const changed = await changeConfig(cluster, (config, site) => {
      if (!site || roleOf({ config, site }) !== 'standby') return config;
      return withHosts(
        takes && settings ? withChanges(config, site.settings, settings) : config,
        section,
      );
    });
    if (changed) this.#context.log(`took over the changed settings or machines of ${other.scope}`);
    // The standby site has applied the other site's settings, and the primary site ignores them for good. Both mark
    // them as seen. In any other role, the changes stay pending until the site follows again.
    const isSeen = takes || (role === 'primary' && !other.leads);
    await cluster.update((now) => {
      const { registry } = now;
      if (!registry.site || roleAt(now) !== role) return registry;
      const seen = isSeen && settings ? digestsOf(settings) : registry.site.settings;
      const followed = { settings: seen, followed: other.stamp, followedAs: role };
      return { ...registry, site: { ...registry.site, ...followed } };
    });
  }
}

function withHosts(config: Tree, { host }: { readonly host: string }): Tree {
  const { standby_cluster: section } = config;
  return isObject(section) && host !== ''
    ? { ...config, standby_cluster: { ...section, host } }
    : config;
}
