/**
 * tenure-machine on a machine that a command holds, or that lacks its address. It answers a recovery, and does none of
 * its ordinary work.
 */
import { existsSync } from 'node:fs';
import type { Server } from 'node:https';
import { clock } from '../../base/clock.ts';
import { removeIfThere, writeIfChanged } from '../../base/files.ts';
import type { Log } from '../etcd/data-directory.ts';
import { switchFrontends } from '../haproxy/socket.ts';
import type { Layout } from '../layout.ts';
import { holdText, readHold } from '../recovery/hold.ts';
import { RecoveryWatch } from '../recovery/watch.ts';
import { type Machine, readMachine } from '../settings.ts';
import { addressPollMs, isAtAddress, missingAddressText } from '../system/address-wait.ts';
import { isOwnAddress } from '../system/network.ts';
import { leadsTo } from '../system/own-address.ts';
import { processesOf } from '../system/processes.ts';
import { listen } from './server.ts';

const POLL_MS = 250;

/** @returns false if the machine was removed from its cluster while it lacked its address */
export async function serveUntilReady(layout: Layout, log: Log): Promise<boolean> {
  for (;;) {
    await serveWhileHeld(layout, log);
    const machine = await readMachine(layout);
    if (await isAtAddress(machine, 'machine')) return true;
    if (existsSync(layout.removed)) return false;
    await serveWithoutAddress(machine, log);
  }
}

/** Undoes what the wait for the address did to the proxies, also after a restart of this service. */
export async function admitClientsAgain(layout: Layout): Promise<void> {
  if (!existsSync(layout.noAddress)) return;
  if (processesOf(layout, 'haproxy').length > 0) await switchFrontends(layout, 'enable');
  await removeIfThere(layout.noAddress);
}

async function serveWhileHeld(layout: Layout, log: Log): Promise<void> {
  const hold = await readHold(layout);
  if (hold === null) return;
  const { watch, server } = await listenForRecovery(await readMachine(layout), holdText(hold), log);
  await watch.runWhileHeld();
  server.close();
}

async function serveWithoutAddress(machine: Machine, log: Log): Promise<void> {
  const { layout, address, ports, published } = machine;
  const { watch, server } = await listenForRecovery(machine, missingAddressText(machine), log);
  let testedAt = clock.now();
  const hasArrived = async (): Promise<boolean> => {
    if (clock.now() - testedAt < addressPollMs(machine)) return false;
    testedAt = clock.now();
    return await (published ? leadsTo(server, address, ports.machine) : isOwnAddress(address));
  };
  const isOver = async (): Promise<boolean> =>
    existsSync(layout.removed) || (await readHold(layout)) !== null || (await hasArrived());
  while (!(await isOver()) || watch.isAnswering) {
    // HAProxy may not run yet, or may start again, so this is repeated. A witness has none.
    await turnClientsAway(machine).catch(() => undefined);
    await clock.wait(POLL_MS);
  }
  server.close();
}

/** Whoever connects to a copy expects its data, and must not reach the cluster's primary through it. */
async function turnClientsAway(machine: Machine): Promise<void> {
  await writeIfChanged(machine.layout.noAddress, `${missingAddressText(machine)}\n`, 0o644);
  await switchFrontends(machine.layout, 'disable');
}

async function listenForRecovery(
  machine: Machine,
  why: string,
  log: Log,
): Promise<{ readonly watch: RecoveryWatch; readonly server: Server }> {
  log(`waiting: ${why}`);
  const watch = new RecoveryWatch(machine, log);
  const server = await listen(machine, {
    layout: machine.layout,
    recovery: watch,
    log,
    status: async () => ({ ready: false, applied: null, problems: [why] }),
    rounds: () => {
      throw new Error(why);
    },
  });
  return { watch, server };
}
