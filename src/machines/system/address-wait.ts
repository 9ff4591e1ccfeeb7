/**
 * Keeps the services of a machine idle while it lacks its address. A copy of a virtual machine has the original's name,
 * keys and data, so the address is all that tells the two apart. The machine may also be the original, whose address is
 * late or has changed. The services therefore wait instead of exiting, and go on when the address arrives.
 */
import { existsSync } from 'node:fs';
import { clock } from '../../base/clock.ts';
import { type Layout, listenAddress, type Ports } from '../layout.ts';
import { findMachine, type Machine } from '../settings.ts';
import { isOwnAddress } from './network.ts';
import { isPublishedHere } from './own-address.ts';

/** The test of a published address connects to it, and the original may log each connection. */
const POLL_MS = { own: 250, published: 5000 };

export const addressPollMs = ({ published }: Machine): number =>
  published ? POLL_MS.published : POLL_MS.own;

export function missingAddressText({ name, scope, address, published }: Machine): string {
  const detail = published ? ', whose published ports do not lead to this container' : '';
  return `this machine does not have the address ${address}${detail}, so it takes no part in cluster ${scope}. If it is a copy of ${name}, run tenurectl leave --local on it. If ${name} has a new address, run tenurectl member set-address. See docs/guide/new-addresses.md`;
}

/** @param port that of the calling service, which does not listen yet */
export function isAtAddress(machine: Machine, port: keyof Ports): Promise<boolean> {
  return machine.published
    ? isPublishedHere(machine, machine.ports[port])
    : isOwnAddress(machine.address);
}

/** For commands. They cannot test a published address, so they rely on what tenure-machine has found. */
export async function lacksAddress(machine: Machine): Promise<boolean> {
  return machine.published
    ? existsSync(machine.layout.noAddress)
    : !(await isOwnAddress(listenAddress(machine)));
}

/** @returns false if `isOver` has ended the wait */
export async function waitForAddress(
  layout: Layout,
  port: keyof Ports,
  log: (line: string) => void,
  isOver: () => boolean,
): Promise<boolean> {
  for (let waited = false; ; waited = true) {
    // The callers report an unusable machine.yml themselves. It must not keep PostgreSQL from being managed.
    const machine = await findMachine(layout).catch(() => null);
    if (machine === null ? !waited : await isAtAddress(machine, port)) return true;
    if (isOver()) return false;
    if (machine !== null && !waited) log(`waiting: ${missingAddressText(machine)}`);
    await clock.wait(machine === null ? POLL_MS.own : addressPollMs(machine));
  }
}
