/** A link with a delay, made with Debian's vde_switch and wirefilter, because not every kernel has netem. */
import { accessSync, constants, existsSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { execa } from 'execa';
import { findProgram } from '../../../src/machines/system/programs.ts';
import { ip, run } from './run.ts';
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

/** Links with this mean round trip between two machines. */
export const delayOf = (roundTripMs: number, lossPercent: number): Delay => ({
  ms: roundTripMs / 2,
  jitterMs: Math.max(1, roundTripMs / 8),
  lossPercent,
});

export interface Wire {
  /** A machine whose port is on this bridge reaches the network through the wire. */
  readonly bridge: string;
  /** Sets the delay of the packets to the machine. */
  setDelay(delay: Delay): Promise<void>;
  remove(): Promise<void>;
}

/**
 * Joins a new bridge to the bridge `network`, by two tap devices that pass their packets to each other.
 * @param cwd an empty folder for the programs
 * @param name the start of the devices' names
 */
export async function startWire(cwd: string, name: string, network: string): Promise<Wire> {
  if (!canDelay()) throw new Error(`a link with a delay needs ${DELAYS_NEED}`);
  const [near, far, bridge] = [`${name}a`, `${name}b`, `${name}c`];
  await ip([
    `link add ${bridge} up type bridge`,
    ...[near, far].map((tap) => `tuntap add ${tap} mode tap`),
    `link set ${near} up master ${bridge}`,
    `link set ${far} up master ${network}`,
  ]);
  const socket = join(cwd, 'hub');
  const removed = new AbortController();
  /** Both programs end when their input does, and so with this process. */
  const start = async (program: string, args: readonly string[], tap: string): Promise<void> => {
    let output = '';
    const options = { cwd, detached: true, reject: false, cancelSignal: removed.signal } as const;
    void execa(program, args, options).then(({ stderr }) => {
      output = stderr;
    });
    await waitFor(`${program} to open ${tap}`, START_MS, async (seen) => {
      seen(output);
      const link = await run(['ip', 'link', 'show', tap]);
      return link.includes('LOWER_UP') && existsSync(join(socket, 'ctl'));
    });
  };
  await start('vde_switch', ['--hub', '--tap', near, '--sock', socket], near);
  const control = join(cwd, 'control');
  await start('wirefilter', ['-v', `${socket}:tap://${far}`, '-M', control], far);
  const send = async (command: string): Promise<void> => {
    await waitFor(`wirefilter to accept ${command}`, START_MS, async () =>
      (await text(connect(control).end(`${command}\n`))).includes('Success'),
    );
  };
  return {
    bridge,
    async setDelay({ ms, jitterMs, lossPercent }) {
      // wirefilter rounds each delay down to whole milliseconds. RL is the direction from its second plug to its first.
      await send(`delay RL${ms + 0.5}+${jitterMs}`);
      await send(`loss RL${lossPercent}`);
    },
    async remove() {
      removed.abort();
      await ip([near, far, bridge].map((device) => `link del ${device}`));
    },
  };
}
