/**
 * Drivers for watchdog devices. The daemon holds the device open, so the timer keeps running if the daemon
 * is killed. A helper that inherits the descriptor (bin/tenure-watchdog) makes the ioctl calls.
 */
import {
  accessSync,
  closeSync,
  constants,
  openSync,
  readFileSync,
  statSync,
  writeSync,
} from 'node:fs';
import { packageFile } from '../base/assets.ts';
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { failureOf, run } from '../postgres/exec/run.ts';
import { TimeoutRefused, WatchdogError } from './watchdog.ts';

export interface WatchdogDevice {
  /** The timeout that the device has accepted. */
  readonly timeoutMs: number;
  /** The name that the device reports. */
  readonly identity: string;
  /**
   * True if the device turns off only when `V` is written before closing. Otherwise any close turns it off.
   */
  readonly magicClose: boolean;
  /** True if the device cannot be turned off once it is open. */
  readonly nowayout: boolean;
  /**
   * Changes the timeout.
   * @throws WatchdogError if that fails, or the device chooses a longer timeout
   */
  changeTimeout(seconds: number): Promise<void>;
  /** @throws WatchdogError */
  keepAlive(): void;
  /** Closes the device, after turning it off if `off` is set. Never throws. */
  close(off: boolean): void;
}

/** Opens devices of one kind. */
export interface WatchdogDriver {
  /** Returns why this process cannot open the device, or null if no reason is known. Never blocks. */
  obstacle(): string | null;
  /** Whether the device could not be turned off again. False if that is unknown. */
  nowayout(): boolean;
  /**
   * Opens the device, which starts its timer, and sets the timeout.
   * @throws WatchdogError
   */
  open(seconds: number): Promise<WatchdogDevice>;
}

/** Timeout for the helper, which usually takes 20 ms. */
const HELPER_MS = 2000;
/** <linux/watchdog.h> */
const MAGIC_CLOSE = 0x0100;
/** <linux/miscdevice.h>: /dev/watchdog stands for the first of /dev/watchdog0, 1, … */
const MISCELLANEOUS = 10;

function deviceError(device: string, error: unknown): WatchdogError {
  return new WatchdogError(`${device}: ${messageOf(error)}`, { cause: error });
}

class OpenDevice {
  readonly #device: string;
  readonly #file: number;
  #open = true;

  /** @throws WatchdogError */
  constructor(device: string) {
    this.#device = device;
    try {
      // Without O_NONBLOCK, a FIFO that has no reader would block the daemon.
      this.#file = openSync(device, constants.O_WRONLY | constants.O_NONBLOCK);
    } catch (error) {
      throw deviceError(device, error);
    }
  }

  get file(): number {
    return this.#file;
  }

  /** @throws WatchdogError */
  write(text: string): void {
    if (!this.#open) throw new WatchdogError(`${this.#device} is closed`);
    try {
      writeSync(this.#file, text);
    } catch (error) {
      throw deviceError(this.#device, error);
    }
  }

  close(off: boolean): void {
    if (!this.#open) return;
    try {
      if (off) this.write('V');
    } catch {
      // The device cannot be written to, so its timer keeps running.
    }
    this.#open = false;
    closeSync(this.#file);
  }
}

function obstacle(device: string): string | null {
  try {
    accessSync(device, constants.W_OK);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}

/** The driver for Linux watchdog devices. Tests pass a `helper` in place of bin/tenure-watchdog. */
export function linuxWatchdog(
  device: string,
  clock: Clock,
  helper = packageFile('bin/tenure-watchdog') ?? 'bin/tenure-watchdog',
): WatchdogDriver {
  /** Requests a timeout. The helper prints the device's `OPTIONS TIMEOUT IDENTITY`. */
  const requestTimeout = async (file: number, seconds: number) => {
    const request = { file: 'perl', args: [helper, `${seconds}`], clock, timeoutMs: HELPER_MS };
    const result = await run({ ...request, stdin: file });
    const [, options, timeout, identity] = /^(\d+) (\d+) (.*)$/m.exec(result.stdout) ?? [];
    if (result.exitCode !== 0 || timeout === undefined)
      throw new WatchdogError(`${device}: ${failureOf(result, HELPER_MS)}`);
    if (Number(timeout) > seconds)
      throw new TimeoutRefused(
        `${device} (${identity}) has a timeout of ${timeout} s and does not accept ${seconds} s`,
      );
    return {
      options: Number(options),
      timeoutMs: Number(timeout) * 1000,
      identity: identity ?? '',
    };
  };
  const nowayout = (): boolean => cannotBeTurnedOff(device);
  return {
    obstacle: () => obstacle(device),
    nowayout,
    open: async (seconds) => {
      const open = new OpenDevice(device);
      try {
        let reported = await requestTimeout(open.file, seconds);
        const magicClose = (reported.options & MAGIC_CLOSE) !== 0;
        return {
          get timeoutMs() {
            return reported.timeoutMs;
          },
          identity: reported.identity,
          magicClose,
          nowayout: nowayout(),
          changeTimeout: async (next) => {
            reported = await requestTimeout(open.file, next);
          },
          keepAlive: () => open.write('1'),
          close: (off) => open.close(off),
        };
      } catch (error) {
        open.close(true);
        throw error;
      }
    },
  };
}

/** Reads the device's nowayout flag from /sys. */
function cannotBeTurnedOff(device: string): boolean {
  try {
    const { rdev } = statSync(device);
    const [major, minor] = [(rdev >> 8) & 0xfff, (rdev & 0xff) | ((rdev >> 12) & 0xfff00)];
    const folder =
      major === MISCELLANEOUS ? '/sys/class/watchdog/watchdog0' : `/sys/dev/char/${major}:${minor}`;
    return readFileSync(`${folder}/nowayout`, 'latin1').trim() === '1';
  } catch {
    return false;
  }
}

/** Patroni's `watchdog.driver: testing`: the device is a FIFO, and the timeout is written to it as a line. */
export function testingWatchdog(device: string): WatchdogDriver {
  return {
    obstacle: () => obstacle(device),
    nowayout: () => false,
    open: async (seconds) => {
      const open = new OpenDevice(device);
      let timeoutMs = 0;
      const set = (next: number): void => {
        open.write(`Ctimeout=${next}\n`);
        timeoutMs = next * 1000;
      };
      set(seconds);
      return {
        get timeoutMs() {
          return timeoutMs;
        },
        identity: 'testing',
        magicClose: true,
        nowayout: false,
        changeTimeout: async (next) => set(next),
        keepAlive: () => open.write('1'),
        close: (off) => open.close(off),
      };
    },
  };
}
