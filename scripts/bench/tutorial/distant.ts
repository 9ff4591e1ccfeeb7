/** The tutorial's cluster with its machines in distant zones, as one light writer sees it. */
import { mkdirSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Machine, Machines } from '../../../test/e2e/containers/machines.ts';
import { loginAt } from '../../../test/e2e/containers/tutorial.ts';
import { delayOf, startWire, type Wire } from '../../../test/support/lab/delay.ts';
import { pause, type SteadyWriter } from '../../../test/support/lab/index.ts';
import { ip, run } from '../../../test/support/lab/run.ts';
import { timeOutage, withWriter } from '../outage.ts';
import { figure, type Outcome, once, type Row } from '../rows.ts';
import { type Settled, WRITER } from './cluster.ts';
import { switchOver } from './faults.ts';

const LINKS = delayOf(22, 1);
const GROUP = 'distant';
/** It includes three switches of the WAL segment by `archive_timeout`. */
const STEADY_MS = 190_000;
const ROWS = 50;

interface Device {
  readonly ifindex: number;
  readonly ifname: string;
  readonly master: string;
}

/** The machine's end of its link, on the side of Docker's bridge. It is a new device after each boot. */
async function portOf(machine: Machine): Promise<Device> {
  const index = Number(await machine.run('cat /sys/class/net/eth0/iflink'));
  const devices: Device[] = JSON.parse(await run(['ip', '-json', 'link']));
  const port = devices.find(({ ifindex }) => ifindex === index);
  if (port === undefined) throw new Error(`the link of ${machine.name} is in another namespace`);
  return port;
}

/** `attach` leads each machine's link through a delay, until the machine boots or the result is disposed of. */
export async function distantLinks(machines: Machines) {
  const { master: network } = await portOf(machines.get('db1'));
  const folder = mkdtempDisposableSync(join(tmpdir(), 'wires-'));
  const wires = new Map<Machine, Wire>();
  for (const machine of machines.all) {
    const cwd = join(folder.path, machine.name);
    mkdirSync(cwd);
    const wire = await startWire(cwd, `wire-${machine.name}`, network);
    await wire.setDelay(LINKS);
    wires.set(machine, wire);
  }
  const move = async (machine: Machine, bridge: string): Promise<void> =>
    ip([`link set ${(await portOf(machine)).ifname} master ${bridge}`]);
  return {
    async attach(): Promise<void> {
      for (const [machine, { bridge }] of wires) await move(machine, bridge);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      for (const [machine, wire] of wires) {
        await move(machine, network);
        await wire.remove();
      }
      folder.remove();
    },
  };
}

async function underWriter(
  { entry }: Settled,
  work: (writer: SteadyWriter) => Promise<Outcome['values']>,
): Promise<Outcome> {
  return withWriter({ ...(await loginAt(entry)), ...WRITER }, work);
}

function outage(id: string, cluster: Settled, inject: () => Promise<unknown>): Promise<Outcome> {
  return underWriter(cluster, async (writer) => {
    await pause(cluster.options.load * 1000);
    const { seconds, faultSeconds } = await timeOutage(writer, { inject, rowsAfter: ROWS });
    return { [id]: seconds, [`${id}-request`]: faultSeconds };
  });
}

const slowestCommit: Row<Settled> = {
  figures: { 'distant-commit': figure('distant zones: the slowest commit', 's', 1) },
  group: GROUP,
  rounds: once,
  measure: (cluster) =>
    underWriter(cluster, async (writer) => {
      const from = performance.now();
      await pause(STEADY_MS);
      return { 'distant-commit': writer.longestGap(from).ms / 1000 };
    }),
};

const switchover: Row<Settled> = {
  figures: {
    'distant-switchover': figure('distant zones: write outage in a switchover', 's', {
      timesPatroni: 0.2,
    }),
    'distant-switchover-request': figure('… until the request is answered'),
  },
  group: GROUP,
  // A single lost packet adds 0.2 to 1 s.
  rounds: (requested) => 2 * requested + 1,
  measure: (cluster) => outage('distant-switchover', cluster, () => switchOver(cluster)),
};

const powerLoss: Row<Settled> = {
  figures: { 'distant-power-loss': figure('distant zones: write outage at a power loss') },
  group: GROUP,
  measure: async (cluster) => {
    const outcome = await outage('distant-power-loss', cluster, () => cluster.primary.cutPower());
    await cluster.primary.powerOn();
    return outcome;
  },
};

export const DISTANT: readonly Row<Settled>[] = [slowestCommit, switchover, powerLoss];
