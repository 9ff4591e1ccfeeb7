/**
 * The daemon's part in a recovery. It waits while the machine is held. Before it acts on etcd after a start or an
 * outage, it asks the other machines whether the cluster was recovered without this one: two lost machines that return
 * together have a quorum of the old etcd. A machine that does not answer delays it by about a second.
 * The daemon also waits while the machine lacks its address, because it may then be a copy.
 */

import { existsSync } from 'node:fs';
import { clock } from '../../base/clock.ts';
import { messageOf, orElse } from '../../base/errors.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import type { ClusterView, Observation } from '../../core/model/model.ts';
import { waitForSwitch } from '../adoption/files.ts';
import { hostOf, type Layout, listenAddress } from '../layout.ts';
import { readMachine } from '../settings.ts';
import { waitForAddress } from '../system/address-wait.ts';
import { isOwnAddress } from '../system/network.ts';
import { waitWhileHeld } from './hold.ts';
import { findExclusion, stopForGood } from './left-out.ts';
import { daemonConfig, instanceOf, stopServer } from './local-server.ts';

/** The longest outage of etcd that needs no check. No recovery fits into it, and an election must not delay a failover. */
const OUTAGE_MS = 5000;
const BACKGROUND_MS = 5000;

type Seen = Pick<Observation, 'cluster' | 'postgres'>;

const isPaused = ({ config }: ClusterView): boolean =>
  config.kind === 'valid' && parseBoolean(config.values.pause) === true;

export class DaemonCheck {
  readonly #layout: Layout;
  readonly #log: (line: string) => void;
  /** When etcd last answered, or the other machines were asked at the start. */
  #currentAt = Number.NEGATIVE_INFINITY;
  #askedAt = Number.NEGATIVE_INFINITY;
  #hasRead = false;
  #addressCheckedAt = Number.NEGATIVE_INFINITY;
  #lacksAddress = false;
  /** Set once the machine is stopping. It never settles, so that the HA loop does nothing more. */
  #stopping: Promise<never> | null = null;

  constructor(layout: Layout, log: (line: string) => void) {
    this.#layout = layout;
    this.#log = log;
  }

  async beforeStart(): Promise<void> {
    await waitForSwitch(this.#layout, this.#log);
    await waitWhileHeld(this.#layout, this.#log, () => existsSync(this.#layout.removed)).catch(
      (error: unknown) => this.#log(messageOf(error)),
    );
    // A server that outlived its daemon may be the primary, whose lease cannot wait.
    const runs = this.#serverRuns();
    const isRemoved = (): boolean => existsSync(this.#layout.removed);
    if (!runs && !(await waitForAddress(this.#layout, 'rest', this.#log, isRemoved)))
      process.exit(0);
    if (!runs && existsSync(this.#layout.site))
      await (await import('../sites/stop-writes.ts')).awaitOwnRole(this.#layout, this.#log);
    await this.#ask(() => !runs);
    if (!runs) this.#currentAt = clock.now();
  }

  async beforeCycle({ cluster, postgres: { sql } }: Seen, loopWaitMs: number): Promise<void> {
    const now = clock.now();
    const wasAway = now - this.#currentAt > OUTAGE_MS + (this.#hasRead ? loopWaitMs : 0);
    const serves = sql.known && !sql.value.inRecovery;
    if (cluster.known && wasAway && !serves) await this.#ask(() => true);
    else if (now - this.#askedAt >= BACKGROUND_MS) {
      const present = cluster.known
        ? cluster.value.members.map(({ apiUrl }) => hostOf(apiUrl ?? ''))
        : [];
      void this.#ask((address) => wasAway || !present.includes(address));
    }
    if (cluster.known && !isPaused(cluster.value)) this.#checkAddress(now);
    this.#hasRead ||= cluster.known;
    if (cluster.known) this.#currentAt = clock.now();
    await this.#stopping;
  }

  /**
   * A daemon that reads etcd without its address does so from another one: the machine has moved, or is a copy that was
   * resumed from memory. Nobody can reach it, but it would keep the member's key, slot and leadership. It stops PostgreSQL
   * and starts again, to wait. A single miss is not enough, because a network service may be setting the address anew.
   */
  #checkAddress(now: number): void {
    if (now - this.#addressCheckedAt < BACKGROUND_MS) return;
    this.#addressCheckedAt = now;
    const check = async (): Promise<void> => {
      const machine = await readMachine(this.#layout);
      const wasMissing = this.#lacksAddress;
      this.#lacksAddress = !(await isOwnAddress(listenAddress(machine)));
      if (!wasMissing || !this.#lacksAddress || this.#stopping !== null) return;
      this.#log(
        `stopping PostgreSQL, because this machine has lost the address ${machine.address}`,
      );
      const exit = (): never => process.exit(1);
      this.#stopping = stopServer(this.#layout, 'kill').then(exit, exit);
    };
    check().catch(() => undefined);
  }

  #serverRuns(): boolean {
    // The daemon reports an unusable configuration itself.
    return orElse(() => instanceOf(daemonConfig(this.#layout)).findPostmaster(), null) !== null;
  }

  /** Asks the peers for notices, and exits if one excludes this machine. Never rejects, so no failover depends on it. */
  async #ask(wanted: (address: string) => boolean): Promise<void> {
    this.#askedAt = clock.now();
    const machine = await readMachine(this.#layout).catch(() => null);
    if (!machine?.cluster.own_etcd) return;
    const exclusion = await findExclusion(machine, machine.peers.filter(wanted));
    if (exclusion === null) return;
    this.#log(exclusion.message);
    // An orderly exit would write to etcd and to the archive.
    const exit = (): never => process.exit(0);
    this.#stopping ??= stopForGood(machine, exclusion).then(exit, exit);
    await this.#stopping;
  }
}
