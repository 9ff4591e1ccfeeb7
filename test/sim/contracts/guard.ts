/** What every {@link Guard} promises the agent (rule S1); run against the guard process and the simulator's. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Clock } from '../../../src/base/clock.ts';
import { fenceStages } from '../../../src/core/model/timing.ts';
import { type Guard, GuardError } from '../../../src/fence/guard.ts';

export interface GuardSubject {
  readonly clock: Clock;
  /** One daemon's side of it; each call begins another life. */
  guard(onShot: () => void): Guard;
  /** Starts something of PostgreSQL; tells whether it is still there. */
  server(): Promise<() => boolean>;
  /** To the guard process. */
  signal(signal: 'SIGKILL' | 'SIGSTOP'): Promise<void>;
  /** @throws when it does not hold in time */
  until(what: string, holds: () => boolean): Promise<void>;
  close(): Promise<void>;
}

/** Not reached by any test, ms. */
const NEVER_MS = 600_000;
/** Reached by the test, which has said something else to the guard before, ms. */
const SOON_MS = 2000;
/** For what takes a moment, ms. */
const PATIENCE_MS = 20_000;
/** The real guard's clock has steps of 10 ms. */
const STEP_MS = 20;

export function describeGuard(build: () => GuardSubject): void {
  let subject: GuardSubject;
  let shots: number;
  let guards: Guard[];
  beforeEach(() => {
    subject = build();
    shots = 0;
    guards = [];
  });
  afterEach(async () => {
    for (const guard of guards) guard.close(false);
    await subject.close();
  });
  const life = (): Guard => {
    const guard = subject.guard(() => {
      shots += 1;
    });
    guards.push(guard);
    return guard;
  };
  const opened = async (): Promise<Guard> => {
    const guard = life();
    expect(await guard.open()).toBeNull();
    return guard;
  };
  const inMs = (ms: number): number => subject.clock.now() + ms;
  const reached = (instant: number): Promise<void> =>
    subject.until('the instant', () => subject.clock.now() > instant);

  test('confirms what it was told, and says so', async () => {
    const guard = life();
    expect(guard.facts()).toEqual({ state: 'missing', pid: null });
    expect(await guard.open()).toBeNull();
    await guard.ready(PATIENCE_MS);
    expect(guard.facts()).toEqual({ state: 'disarmed', pid: expect.any(Number) });
    guard.arm(inMs(NEVER_MS));
    await guard.ready(PATIENCE_MS);
    expect(guard.facts().state).toBe('armed');
    guard.disarm();
    await guard.ready(PATIENCE_MS);
    expect(guard.facts().state).toBe('disarmed');
  });

  test('kills PostgreSQL before the deadline, no sooner than it has to, and tells', async () => {
    const guard = await opened();
    const runs = await subject.server();
    const deadline = inMs(SOON_MS);
    guard.arm(deadline);
    await subject.until('the end of the server', () => !runs());
    expect(subject.clock.now()).toBeGreaterThan(deadline - fenceStages.killMs - STEP_MS);
    await subject.until('to be told', () => shots > 0);
    expect(guard.facts().state).toBe('fired');
  });

  test('leaves PostgreSQL alone where the deadline was moved, or is in force no more', async () => {
    const guard = await opened();
    const runs = await subject.server();
    const first = inMs(SOON_MS);
    guard.arm(first);
    guard.arm(first + NEVER_MS);
    await guard.ready(PATIENCE_MS);
    await reached(first + STEP_MS);
    const second = inMs(SOON_MS);
    guard.arm(second);
    guard.disarm();
    await guard.ready(PATIENCE_MS);
    await reached(second + STEP_MS);
    expect(runs()).toBe(true);
    expect(shots).toBe(0);
  });

  test('is not ready once it has fired, and kills what appears until it is told otherwise', async () => {
    const guard = await opened();
    guard.arm(inMs(0));
    await expect(guard.ready(PATIENCE_MS)).rejects.toThrow(GuardError);
    const late = await subject.server();
    await subject.until('the end of what appeared', () => !late());
    guard.disarm();
    await guard.ready(PATIENCE_MS);
    const legitimate = await subject.server();
    await guard.ready(PATIENCE_MS);
    expect(legitimate()).toBe(true);
  });

  test('outlives its daemon: the next one finds it with its deadline', async () => {
    const before = await opened();
    const runs = await subject.server();
    const deadline = inMs(NEVER_MS);
    before.arm(deadline);
    await before.ready(PATIENCE_MS);
    before.close(false);
    const after = life();
    const found = (await after.open()) ?? 0;
    expect(Math.abs(found - deadline)).toBeLessThan(NEVER_MS / 2);
    expect(found).toBeLessThanOrEqual(deadline + STEP_MS);
    await after.ready(PATIENCE_MS);
    expect(after.facts().state).toBe('armed');
    expect(runs()).toBe(true);
    after.disarm();
    await after.ready(PATIENCE_MS);
    after.close(false);
    expect(await life().open()).toBeNull();
  });

  test('acts without its daemon, and tells the next one', async () => {
    const before = await opened();
    const runs = await subject.server();
    before.arm(inMs(SOON_MS));
    before.close(false);
    await subject.until('the end of the server', () => !runs());
    expect(shots).toBe(0);
    const after = life();
    expect(await after.open()).toBeLessThan(inMs(fenceStages.killMs + STEP_MS));
    await subject.until('to be told', () => shots > 0);
    await expect(after.ready(PATIENCE_MS)).rejects.toThrow(GuardError);
  });

  test.each(['SIGKILL', 'SIGSTOP'] as const)(
    'after %s another one has the deadline',
    async (signal) => {
      const guard = await opened();
      const runs = await subject.server();
      guard.arm(inMs(NEVER_MS));
      await guard.ready(PATIENCE_MS);
      await subject.signal(signal);
      await guard.ready(PATIENCE_MS);
      expect(guard.facts().state).toBe('armed');
      expect(runs()).toBe(true);
      guard.arm(inMs(SOON_MS));
      await subject.signal(signal);
      await subject.until('the end of the server, though nobody asks', () => !runs());
    },
  );

  test('a stopped guard of an earlier life is replaced, and its deadline is not known', async () => {
    const before = await opened();
    before.arm(inMs(NEVER_MS));
    await before.ready(PATIENCE_MS);
    before.close(false);
    await subject.signal('SIGSTOP');
    const after = await opened();
    await after.ready(PATIENCE_MS);
    expect(after.facts().state).toBe('disarmed');
  });

  test('is not waited for longer than was said', async () => {
    const guard = await opened();
    guard.arm(inMs(NEVER_MS));
    await guard.ready(PATIENCE_MS);
    await subject.signal('SIGKILL');
    // None is started in so short a time.
    await expect(guard.ready(1)).rejects.toThrow(GuardError);
    await guard.ready(PATIENCE_MS);
  });

  test('ends when it is not needed any more, and nothing with it', async () => {
    const guard = await opened();
    const runs = await subject.server();
    guard.arm(inMs(NEVER_MS));
    await guard.ready(PATIENCE_MS);
    guard.close(true);
    expect(guard.facts()).toEqual({ state: 'missing', pid: null });
    const after = await opened();
    await after.ready(PATIENCE_MS);
    expect(runs()).toBe(true);
  });
}
