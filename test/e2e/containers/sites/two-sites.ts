/** The sites shop and west on systemd machines, with their application, the link between them and an operator. */
import { expect } from 'vitest';
import { guarantee, waitFor } from '../../../support/lab/index.ts';
import { asRoot, eventually, psql } from '../cluster-checks.ts';
import type { Machine, Machines } from '../machines.ts';
import type { Terminal } from '../terminal.ts';
import { Orders, type SiteName } from './orders.ts';

export const PATIENTLY = { timeout: 120_000, interval: 1000 };
/** It exits with 1 if it finds an error. */
export const DOCTOR = 'sudo tenurectl doctor || true';
/** No interface has this hardware address, so packets vanish without an error. */
const NOWHERE = 'lladdr 02:00:00:00:00:01 nud permanent';

export const otherThan = (site: SiteName): SiteName => (site === 'shop' ? 'west' : 'shop');
const siteOf = ({ name }: Machine): SiteName => (name.startsWith('dr') ? 'west' : 'shop');

/** Starts a command, and confirms whatever it asks. */
export function confirming(machine: Machine, line: string): Terminal {
  return machine
    .open(line)
    .answers(/\[y\/N\]: $/, 'y')
    .answers(/name to confirm: $/, siteOf(machine));
}

const isWritable = (machine: Machine): Promise<boolean> =>
  psql(machine, 'SELECT pg_is_in_recovery()').then(
    (answer) => answer === 'f',
    () => false,
  );

export class TwoSites {
  readonly #machines: Machines;
  readonly #names: Readonly<Record<SiteName, readonly string[]>>;
  #orders: Orders | undefined;

  constructor(machines: Machines, names: Readonly<Record<SiteName, readonly string[]>>) {
    this.#machines = machines;
    this.#names = names;
  }

  at(site: SiteName): Machine[] {
    return this.#names[site].map((name) => this.#machines.get(name));
  }

  /** The machine on which the operator of a site types. */
  first(site: SiteName): Machine {
    return this.#machines.get(this.#names[site][0] ?? '');
  }

  get all(): Machine[] {
    return [...this.at('shop'), ...this.at('west')];
  }

  get orders(): Orders {
    if (this.#orders === undefined) throw new Error('the application has not started');
    return this.#orders;
  }

  async boot(): Promise<void> {
    await this.#machines.boot(0);
    const names = Object.values(this.#names).flat();
    const booted = await Promise.allSettled(names.map((name) => this.#machines.bootNew(name)));
    for (const one of booted) if (one.status === 'rejected') throw one.reason;
  }

  async startApplication(): Promise<void> {
    const ca = await this.first('west').run('cat /etc/tenure/tls/sites.crt');
    await Orders.createTable(await this.primaryAt('shop'));
    this.#orders = new Orders({ shop: this.at('shop'), west: this.at('west') }, ca);
    await this.#orders.areWrittenAt('shop');
  }

  async remove(): Promise<void> {
    await this.#orders?.stop();
    await this.#machines.remove();
  }

  /** The application and the repository stay within reach of both sites. */
  async cutLink(): Promise<void> {
    const cut = (machine: Machine): Promise<string> => {
      const peers = this.at(otherThan(siteOf(machine)));
      const lines = peers.map(({ address }) => `ip neigh replace ${address} dev eth0 ${NOWHERE}`);
      return machine.run(asRoot(lines.join('\n')));
    };
    await Promise.all(this.all.map(cut));
  }

  /** A machine that is off needs nothing, because it boots without the cut. */
  async mendLink(running = this.all): Promise<void> {
    await Promise.all(running.map((one) => one.run('sudo ip neigh flush dev eth0 nud permanent')));
  }

  primaryAt(site: SiteName): Promise<Machine> {
    return waitFor(`a primary at ${site}`, PATIENTLY.timeout, async () => {
      for (const machine of this.at(site)) if (await isWritable(machine)) return machine;
      return false;
    });
  }

  /** Waits until the site is readable, and accepts no writes. */
  async stopsWriting(site: SiteName): Promise<void> {
    const states = () =>
      Promise.all(this.at(site).map((one) => psql(one, 'SELECT pg_is_in_recovery()')));
    await guarantee('two writers', () =>
      expect.poll(states, PATIENTLY).toEqual(this.at(site).map(() => 't')),
    );
  }

  /** Waits until both sites report that the other one streams from `primary`. */
  async isLinked(primary: SiteName): Promise<void> {
    const standby = otherThan(primary);
    const list = 'sudo tenurectl list';
    await eventually(this.first(primary), list, new RegExp(`${standby} streams from this one`));
    await eventually(this.first(standby), list, new RegExp(`this one streams from ${primary}`));
  }

  /** The application writes at `primary`, and every machine of both sites gets each of its rows. */
  async expectWhole(primary: SiteName): Promise<void> {
    await this.orders.areWrittenAt(primary, PATIENTLY.timeout);
    await guarantee('no recovery', () => this.isLinked(primary));
    await this.orders.expectAllOn(this.all);
  }
}
