/**
 * The part of tenure-machine that deals with recoveries. It stops a machine that was left out, tells lost machines that
 * return, and moves a held survivor to the new etcd.
 */

import { existsSync } from 'node:fs';
import type { z } from 'zod';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { writeJson } from '../../base/json-file.ts';
import { scaled } from '../../base/time-scale.ts';
import type { Snapshot } from '../cluster.ts';
import type { Log } from '../etcd/data-directory.ts';
import { type Layout, listenAddress } from '../layout.ts';
import { Refusal } from '../registry.ts';
import { type Machine, readMachine } from '../settings.ts';
import { isOwnAddress } from '../system/network.ts';
import { RESTART_STATUS } from '../system/services.ts';
import { nextTick, TICK_MS } from '../system/tick.ts';
import { recoveryFiles } from './files.ts';
import { type Hold, readHold, releaseHold, takeHold } from './hold.ts';
import { KeyCopy } from './kept-keys.ts';
import { type Exclusion, exclusionAmong, findExclusion, stopForGood } from './left-out.ts';
import { contentOf, localNotices, noticesIn, type noticesSchema } from './notice.ts';
import { exchangeNotices, portState, readEtcdAt } from './notice-exchange.ts';
import { type Moves, ownReport, runsPrimary, type SurvivorReport } from './report.ts';
import { switchEtcd } from './switch.ts';

const HELD_MS = 100;
const ASK_MS = 3000;
/** How often the machine's address is checked while etcd answers. Its loss would also end the connections to etcd. */
const ADDRESS_MS = scaled(10_000);
/** For this long, the addresses of lost machines are tried. Afterwards those machines have to ask. */
const TELL_MS = 30 * 86_400_000;

export class RecoveryWatch {
  readonly #machine: Machine;
  readonly #log: Log;
  readonly #copy = new KeyCopy();
  #requests = 0;
  #savedNotices = '[]';
  /** When the last read was, if it showed the member key of every database machine. */
  #completeAt: number | null = null;
  readonly #isCurrent: () => boolean;
  #stopping: Promise<never> | null = null;

  /** @param isCurrent the last read of etcd still holds, because a watch would report a change */
  constructor(machine: Machine, log: Log, isCurrent = (): boolean => false) {
    this.#isCurrent = isCurrent;
    this.#machine = machine;
    this.#log = log;
  }

  /** Whether an end of the service or of its listener would interrupt something. */
  get isAnswering(): boolean {
    return this.#requests > 0 || this.#stopping !== null;
  }

  exchangeNotices({
    recoveries,
  }: z.infer<typeof noticesSchema>): Promise<z.infer<typeof noticesSchema>> {
    return this.#answer(async (layout) => {
      if (recoveries.length > 0)
        void this.#stop(await exclusionAmong(await readMachine(layout), recoveries));
      return { recoveries: await localNotices(layout) };
    });
  }

  report(moves: Moves): Promise<SurvivorReport> {
    return this.#answer(async (layout) => await ownReport(await readMachine(layout), moves));
  }

  hold(hold: Hold): Promise<SurvivorReport> {
    return this.#answer(async (layout) => {
      const machine = await readMachine(layout);
      if (await runsPrimary(machine)) throw new Refusal(`${machine.name} runs as the primary`);
      await takeHold(machine, hold);
      return await ownReport(machine, hold.survivors);
    });
  }

  release(time: number): Promise<void> {
    return this.#answer((layout) => releaseHold(layout, time));
  }

  /** Answers a request of a recovery, without etcd. The service does not restart meanwhile. */
  async #answer<T>(work: (layout: Layout) => Promise<T>): Promise<T> {
    this.#requests++;
    try {
      return await work(this.#machine.layout);
    } finally {
      // The answer has yet to be sent.
      clock.after(HELD_MS, () => this.#requests--);
    }
  }

  /** Applies and saves the notices, and copies the keys. It runs first, so that an excluded machine acts on no etcd. */
  async follow(snapshot: Snapshot): Promise<void> {
    const { registry, view } = snapshot;
    const machine = this.#machine;
    const recoveries = noticesIn(registry);
    await this.#stop(await exclusionAmong(machine, recoveries));
    const isComplete = registry.machines.every(
      (one) => one.witness || view.members.some(({ name }) => name === one.name),
    );
    this.#completeAt = isComplete ? clock.now() : null;
    if (recoveries.length > 0 && JSON.stringify(recoveries) !== this.#savedNotices) {
      await writeJson(recoveryFiles(machine.layout).notices, { recoveries });
      this.#savedNotices = JSON.stringify(recoveries);
    }
    if (machine.cluster.own_etcd && !machine.witness) await this.#copy.save(machine, snapshot);
  }

  /** Exchanges notices, and restarts the service when the machine is held or loses its address. */
  async run(isFinished: () => boolean): Promise<void> {
    const { layout } = this.#machine;
    const address = listenAddress(this.#machine);
    this.#exchange(isFinished);
    const { hold } = recoveryFiles(layout);
    let checkedAt = clock.now();
    await this.#repeat(TICK_MS, isFinished, async () => {
      if (!existsSync(hold) && this.#isCurrent() && clock.now() - checkedAt < ADDRESS_MS) return;
      checkedAt = clock.now();
      const isHeld = (await readHold(layout)) !== null;
      if (!isHeld && (await isOwnAddress(address))) return;
      if (this.isAnswering) return;
      this.#log(
        `starting again, because ${isHeld ? 'a command holds this machine' : 'its addresses have changed'}`,
      );
      process.exit(RESTART_STATUS);
    });
  }

  /** Exchanges notices and follows the recovery, in place of the ordinary rounds, until the hold ends. */
  async runWhileHeld(): Promise<void> {
    let released = false;
    this.#exchange(() => released);
    await this.#repeat(
      HELD_MS,
      () => released,
      async () => {
        const hold = await readHold(this.#machine.layout);
        released = hold === null;
        if (hold !== null && hold.by !== this.#machine.name) await this.#followRecovery(hold);
      },
    );
  }

  /** Moves this survivor to the new etcd once that has elected a primary. Until then the old data may be needed again. */
  async #followRecovery(hold: Hold): Promise<void> {
    const machine = await readMachine(this.#machine.layout);
    const others = hold.survivors.filter(({ name }) => name !== machine.name);
    const readings = await Promise.all(others.map(({ address }) => readEtcdAt(machine, address)));
    const notices = readings.flatMap((one) => (one?.hasElected ? one.notices.map(contentOf) : []));
    const notice = notices.find((one) => one?.time === hold.time);
    if (notice === undefined) return await clock.wait(TICK_MS / 2);
    await switchEtcd(machine, hold, notice, this.#log);
    await releaseHold(machine.layout, hold.time);
    this.#log(`following the cluster that was recovered on ${hold.by}`);
  }

  #exchange(isFinished: () => boolean): void {
    const { layout, cluster } = this.#machine;
    if (!cluster.own_etcd) return;
    const { notices } = recoveryFiles(layout);
    void this.#repeat(TICK_MS, isFinished, async () => {
      if (existsSync(notices)) await this.#tellLostMachines();
    });
    void this.#repeat(ASK_MS, isFinished, async () => {
      const at = this.#completeAt;
      if (at === null || (clock.now() - at >= ASK_MS && !this.#isCurrent()))
        await this.#stop(await findExclusion(await readMachine(layout)));
    });
  }

  /** Sends the notices to the lost machines, which may know none of the present addresses, or may never have stopped. */
  async #tellLostMachines(): Promise<void> {
    const { layout, ports } = this.#machine;
    const notices = await localNotices(layout);
    await this.#stop(await exclusionAmong(this.#machine, notices));
    for (const signed of notices) {
      const { time = 0, lost = [] } = contentOf(signed) ?? {};
      if (lost.length === 0 || clock.wall().getTime() - time > TELL_MS) continue;
      const { address: own, peers } = await readMachine(layout);
      const vacant = lost.filter(({ address }) => address !== own && !peers.includes(address));
      await Promise.all(
        vacant.map(async ({ address }) => {
          if ((await portState(address, ports.machine)) === 'open')
            await exchangeNotices(this.#machine, address, [signed]);
        }),
      );
    }
  }

  /** Stops the machine for good if it is excluded, and never resolves then. */
  async #stop(exclusion: Exclusion | null): Promise<void> {
    if (exclusion !== null && this.#stopping === null) {
      this.#log(exclusion.message);
      const exit = (): never => process.exit(0);
      this.#stopping = stopForGood(this.#machine, exclusion).then(exit, exit);
    }
    await this.#stopping;
  }

  /** Repeats `work` until `isFinished`, and logs each new failure. Never rejects. */
  async #repeat(ms: number, isFinished: () => boolean, work: () => Promise<void>): Promise<void> {
    const pause = (): Promise<void> => (ms >= TICK_MS ? nextTick(ms / TICK_MS) : clock.wait(ms));
    for (let last = ''; !isFinished(); await pause()) {
      const failure = await work().then(() => '', messageOf);
      if (failure !== '' && failure !== last) this.#log(`cannot follow a recovery: ${failure}`);
      last = failure;
    }
  }
}
