import { describe, expect, it } from 'vitest';
import { drain } from '../../src/ctl/maintenance/drain/commands.ts';
import { upgrade } from '../../src/ctl/maintenance/upgrade/command.ts';
import type { Session } from '../../src/procedures/session.ts';
import { drive } from '../ctl/maintenance/drive.ts';
import { Scene } from '../ctl/scene.ts';

const OPTIONS = { dryRun: true, force: true, timeout: 300, skipEtcdCheck: true };
const drainWithin = (timeout: number) => (session: Session) =>
  drain(session, 'n2', { ...OPTIONS, timeout });

const busy = (kind: string) => ({ n1: { tenure: { job: { kind, outcome: null } } } });
const rewound = (ok: boolean) => ({
  n3: { state: 'stopped', tenure: { job: { kind: 'rewind', outcome: { ok, why: '' } } } },
});
const upgradeTo17 = (session: Session) => upgrade(session, { ...OPTIONS, to: 17 });

/** Runs a command while members report `fields` for `lastsMs`. The leader is n1, and `off` never answers. */
async function runDuring(
  fields: Record<string, object>,
  lastsMs: number,
  command = drainWithin(300),
  off = '',
) {
  const scene = await Scene.of();
  for (const name of ['n1', 'n2', 'n3'])
    await scene.change(`members/${name}`, { tenure: { version: '1' } });
  const start = scene.clock.now();
  const elapsed = () => scene.clock.now() - start;
  scene.reply = (name, request) => {
    if (request !== 'GET patroni') return { status: 404 };
    if (name === off) throw new Error('no route to host');
    const passing = elapsed() < lastsMs ? fields[name] : {};
    const own =
      name === 'n1'
        ? { role: 'primary', xlog: { location: 1 } }
        : { role: 'replica', replication_state: 'streaming' };
    return {
      text: JSON.stringify({ state: 'running', patroni: { scope: 'bench' }, ...own, ...passing }),
    };
  };
  const outcome = await drive(scene, command(scene.session));
  return { outcome, output: scene.person.output, ms: elapsed() };
}

describe('a procedure right after a switchover', () => {
  it('plans a drain once the promotion has ended', async () => {
    const { outcome, output, ms } = await runDuring(busy('promote'), 8000);
    expect(outcome).toBe('ok');
    expect(output).toMatch(/^Waiting: n1 is busy with a job \(promote\)\n.*n2 gets no new reads/s);
    expect(ms).toBeLessThan(10_000);
  });

  it('leaves a promotion that ends out of the problems of an upgrade', async () => {
    const { outcome } = await runDuring(busy('promote'), 8000, upgradeTo17);
    // These members have no checks, which is the one problem that remains.
    expect(outcome).toMatch(/^n1, n2, n3: it answered 404/);
  });

  it('waits for a former primary that is between two jobs', async () => {
    const { outcome, output } = await runDuring(rewound(true), 2000, upgradeTo17);
    expect(output).toMatch(/^Waiting: PostgreSQL is not running on n3/m);
    expect(outcome).toMatch(/^n1, n2, n3: it answered 404/);
  });

  it.each([
    [5, 'succeeded', true],
    [0, 'failed', false],
  ])('waits %i s for a member that stays down after a job that %s', async (seconds, _, ok) => {
    const { outcome, ms } = await runDuring(rewound(ok), Number.POSITIVE_INFINITY, upgradeTo17);
    expect(outcome).toContain('Nothing was changed');
    expect(Math.floor(ms / 1000)).toBe(seconds);
  });

  it('does not wait for a machine that is off', async () => {
    const { ms } = await runDuring(busy('promote'), 2000, drainWithin(300), 'n3');
    expect(Math.floor(ms / 1000)).toBe(2);
  });

  it.each([
    [30, 300],
    [10, 10],
  ])('refuses after %i s if the promotion does not end', async (seconds, timeout) => {
    const { outcome, ms } = await runDuring(
      busy('promote'),
      Number.POSITIVE_INFINITY,
      drainWithin(timeout),
    );
    expect(outcome).toContain('n1 is busy with a job (promote). Nothing was changed');
    expect(Math.floor(ms / 1000)).toBe(seconds);
  });

  it('refuses at once for any other job', async () => {
    const { outcome, ms } = await runDuring(busy('stop'), 8000);
    expect([outcome, ms]).toEqual([expect.stringContaining('busy with a job (stop)'), 0]);
  });
});
