/** The watchdog drivers, as far as they can be tested without a device. */
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { linuxWatchdog, testingWatchdog } from '../../src/fence/watchdog-device.ts';

let folder: string;
let device: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-watchdog.'));
  device = join(folder, 'device');
});
afterEach(() => rmSync(folder, { recursive: true }));

describe('the testing driver', () => {
  /** What was written to the FIFO. */
  let read: () => string;
  let reader: number;

  beforeEach(() => {
    execFileSync('mkfifo', [device]);
    reader = openSync(device, constants.O_RDONLY | constants.O_NONBLOCK);
    const buffer = Buffer.alloc(1024);
    read = () => buffer.toString('latin1', 0, readSync(reader, buffer));
  });
  afterEach(() => closeSync(reader));

  it('writes the timeout, each ping and the magic close to its FIFO', async () => {
    const open = await testingWatchdog(device).open(25);
    expect(read()).toBe('Ctimeout=25\n');
    open.keepAlive();
    await open.changeTimeout(15);
    expect(open.timeoutMs).toBe(15_000);
    open.close(true);
    expect(read()).toBe('1Ctimeout=15\nV');
    expect(read()).toBe('');
  });

  it('writes nothing when it is closed without being turned off', async () => {
    const open = await testingWatchdog(device).open(25);
    read();
    open.close(false);
    expect(read()).toBe('');
    expect(() => open.keepAlive()).toThrow('is closed');
  });

  it('does not wait for a reader', async () => {
    closeSync(reader);
    await expect(testingWatchdog(device).open(25)).rejects.toThrow('ENXIO');
    reader = openSync(device, constants.O_RDONLY | constants.O_NONBLOCK);
  });
});

describe("the kernel's device", () => {
  /** A stand-in for bin/tenure-watchdog that prints `answer` and writes its arguments to the device. */
  const helped = (answer: string) => {
    writeFileSync(device, '');
    const helper = join(folder, 'helper');
    const asked = join(folder, 'asked');
    writeFileSync(
      helper,
      `open F, '>>', '${asked}'; print F "$ARGV[0] ", readlink('/proc/self/fd/0'), "\\n"; print "${answer}\\n";`,
    );
    return { driver: linuxWatchdog(device, new RealClock(), helper), asked };
  };

  it('is configured by a helper that has it as its standard input', async () => {
    const { driver, asked } = helped('33152 25 Software Watchdog');
    const open = await driver.open(25);
    expect(open).toMatchObject({
      timeoutMs: 25_000,
      identity: 'Software Watchdog',
      magicClose: true,
    });
    open.keepAlive();
    open.close(true);
    const lines = execFileSync('cat', [asked, device], { encoding: 'utf8' });
    expect(lines).toBe(`25 ${device}\n1V`);
  });

  it('is turned off again if its timeout cannot be set', async () => {
    const { driver } = helped('256 60 Fixed');
    await expect(driver.open(25)).rejects.toThrow('has a timeout of 60 s and does not accept 25 s');
    expect(execFileSync('cat', [device], { encoding: 'utf8' })).toBe('V');
  });

  it('reports its own timeout if that is shorter than requested', async () => {
    const open = await helped('128 16 Short').driver.open(25);
    expect(open).toMatchObject({ timeoutMs: 16_000, magicClose: false });
    open.close(true);
  });

  it('is refused by the helper if it is not a watchdog', async () => {
    const driver = linuxWatchdog('/dev/null', new RealClock());
    expect(driver.obstacle()).toBeNull();
    expect(driver.nowayout()).toBe(false);
    await expect(driver.open(25)).rejects.toThrow(
      /\/dev\/null: perl failed.*WDIOC_GETSUPPORT.*Inappropriate ioctl/,
    );
  });

  it('is reported as unusable if it is missing', () => {
    expect(linuxWatchdog(device, new RealClock()).obstacle()).toContain('ENOENT');
  });
});
