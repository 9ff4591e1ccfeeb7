/** A link with a delay, made with Debian's vde_switch and wirefilter, because not every kernel has netem. */
import { accessSync, constants, existsSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { findProgram } from '../../../src/machines/system/programs.ts';
import type { Lab } from './lab.ts';
import { run } from './run.ts';
import { waitFor } from './wait.ts';

/** Completes the sentence "It needs …". */
export const DELAYS_NEED = 'vde-switch, vde-wirefilter and access to /dev/net/tun';
const START_MS = 10_000;

export function canDelay(): boolean {
  try {
    accessSync('/dev/net/tun', constants.R_OK | constants.W_OK);
  } catch {
    return false;
  }
  return ['vde_switch', 'wirefilter'].every((program) => findProgram(program));
}

/** What happens to each packet that a machine receives. */
export interface Delay {
  readonly ms: number;
  /** The delay is spread evenly over `ms` ± `jitterMs`. The packets keep their order. */
  readonly jitterMs: number;
  readonly lossPercent: number;
}

/**
 * Creates two tap devices, and passes their packets to each other.
 * @returns a function that sets the delay of the packets from `network` to `machine`
 */
export async function startWire(
  lab: Lab,
  { machine, network }: { readonly machine: string; readonly network: string },
): Promise<(delay: Delay) => Promise<void>> {
  if (!canDelay()) throw new Error(`a link with a delay needs ${DELAYS_NEED}`);
  for (const tap of [machine, network]) await run(['ip', 'tuntap', 'add', tap, 'mode', 'tap']);
  const cwd = lab.path('wires', machine);
  const socket = join(cwd, 'hub');
  /** Both programs end when their input does. */
  const start = async (command: readonly string[], tap: string): Promise<void> => {
    const withInput = ['sh', '-c', 'sleep infinity | "$@"', 'sh', ...command];
    const running = await lab.spawn(withInput, { name: `${command[0]}-${machine}`, cwd });
    await run(['ip', 'link', 'set', tap, 'up']);
    await waitFor(`${command[0]} to open ${tap}`, START_MS, async (seen) => {
      seen(running.tail());
      const link = await run(['ip', 'link', 'show', tap]);
      return link.includes('LOWER_UP') && existsSync(join(socket, 'ctl'));
    });
  };
  await start(['vde_switch', '--hub', '--tap', machine, '--sock', socket], machine);
  const control = join(cwd, 'control');
  await start(['wirefilter', '-v', `${socket}:tap://${network}`, '-M', control], network);
  const send = async (command: string): Promise<void> => {
    await waitFor(`wirefilter to accept ${command}`, START_MS, async () =>
      (await text(connect(control).end(`${command}\n`))).includes('Success'),
    );
  };
  return async ({ ms, jitterMs, lossPercent }) => {
    // wirefilter rounds each delay down to whole milliseconds. RL is the direction from its second plug to its first.
    await send(`delay RL${ms + 0.5}+${jitterMs}`);
    await send(`loss RL${lossPercent}`);
  };
}
