import { describe, expect, it } from 'vitest';
import { Scene } from './scene.ts';

describe('the exit code', () => {
  it.each([
    'restart bench n2 --force',
    'reload bench n2 --force',
    'reinit bench n2 --force',
    'flush bench n2 restart --force',
    'pause',
    'switchover --force',
    'failover --candidate n2 --force',
  ])('is 1 if a member refuses %s', async (line) => {
    const scene = await Scene.of();
    await scene.change('members/n2', { scheduled_restart: { schedule: '2027-01-01T00:00:00Z' } });
    scene.reply = (_member, request) => (request.startsWith('GET') ? {} : { status: 403 });
    expect(await scene.run(...line.split(' '))).toBe(1);
  });

  it('is 1 if a query fails', async () => {
    const scene = await Scene.of();
    scene.runSql = async () => ({ kind: 'error', sqlState: '22012', message: 'division by zero' });
    expect(await scene.run('query', '-c', 'select 1/0')).toBe(1);
  });

  it("is 1 if a member's version is missing", async () => {
    const scene = await Scene.of();
    scene.reply = () => new Error('connect ECONNREFUSED');
    expect(await scene.run('version', 'bench')).toBe(1);
  });

  it('of why is 1 for a member that does not answer only with --strict', async () => {
    const scene = await Scene.of();
    scene.reply = () => new Error('connect ECONNREFUSED');
    expect(await scene.run('why')).toBe(0);
    expect(await scene.run('--strict', 'why')).toBe(1);
  });
});
