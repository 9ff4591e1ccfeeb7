import { describe, expect, it } from 'vitest';
import { drain } from '../../../src/ctl/maintenance/drain/commands.ts';
import { upgrade } from '../../../src/ctl/maintenance/upgrade/command.ts';
import type { Session } from '../../../src/ctl/session.ts';
import { Scene } from '../scene.ts';
import { drive } from './drive.ts';

const OPTIONS = { dryRun: true, force: true, timeout: 300, skipEtcdCheck: true };
const drainWithin = (timeout: number) => (session: Session) =>
  drain(session, 'n2', { ...OPTIONS, timeout });

/** Runs a command while the leader n1 has a job for `jobMs`. */
async function runDuring(kind: string, jobMs: number, command = drainWithin(300)) {
  const scene = await Scene.of();
  for (const name of ['n1', 'n2', 'n3'])
    await scene.change(`members/${name}`, { tenure: { version: '0.3.0', maintenance: true } });
  const start = scene.clock.now();
  const elapsed = () => scene.clock.now() - start;
  scene.reply = (name, request) => {
    if (request !== 'GET patroni') return { status: 404 };
    const job = elapsed() < jobMs ? { kind, outcome: null } : null;
    const own =
      name === 'n1'
        ? { role: 'primary', xlog: { location: 1 }, tenure: { job } }
        : { role: 'replica', replication_state: 'streaming' };
    return { text: JSON.stringify({ state: 'running', patroni: { scope: 'bench' }, ...own }) };
  };
  const outcome = await drive(scene, command(scene.session));
  return { outcome, output: scene.person.output, ms: elapsed() };
}

describe('a procedure right after a switchover', () => {
  it('plans a drain once the promotion has ended', async () => {
    const { outcome, output, ms } = await runDuring('promote', 8000);
    expect(outcome).toBe('ok');
    expect(output).toMatch(/^Waiting for the members.*n2 gets no new reads/s);
    expect(ms).toBeLessThan(10_000);
  });

  it('leaves a promotion that ends out of the problems of an upgrade', async () => {
    const { outcome } = await runDuring('promote', 8000, (session) =>
      upgrade(session, { ...OPTIONS, to: 17 }),
    );
    // These members have no checks, which is the one problem that remains.
    expect(outcome).toMatch(/^n1, n2, n3: it answered 404/);
  });

  it.each([
    [30, 300],
    [10, 10],
  ])('refuses after %i s if the promotion does not end', async (seconds, timeout) => {
    const { outcome, ms } = await runDuring(
      'promote',
      Number.POSITIVE_INFINITY,
      drainWithin(timeout),
    );
    expect(outcome).toContain('n1 is busy with a job (promote). Nothing was changed');
    expect(Math.floor(ms / 1000)).toBe(seconds);
  });

  it('refuses at once for any other job', async () => {
    const { outcome, ms } = await runDuring('stop', 8000);
    expect([outcome, ms]).toEqual([expect.stringContaining('busy with a job (stop)'), 0]);
  });
});
