/** `edit-config` in scripts: the dry run, repetitions and the result as JSON. */
import { expect, it } from 'vitest';
import { Scene } from './scene.ts';

const EDIT = ['edit-config', '--no-wait', '--no-check'];

async function resultOf(scene: Scene, ...args: string[]): Promise<unknown> {
  return JSON.parse(await scene.said(...EDIT, '-f', 'json', ...args));
}

it('shows the change and its warnings in a dry run, and neither asks nor stores', async () => {
  const scene = await Scene.of();
  const before = await scene.value('config');
  const change = ['--dry-run', '-s', 'synchronous_mode=false', '-p', 'recovery_min_apply_delay=1h'];
  expect(await scene.said(...EDIT, ...change)).toMatch(/^\+synchronous_mode: false.*Dry run/ms);
  expect(await resultOf(scene, ...change)).toEqual({
    changed: true,
    dryRun: true,
    warnings: expect.arrayContaining([expect.stringContaining('recovery_min_apply_delay')]),
  });
  expect([await scene.value('config'), scene.person.questions]).toEqual([before, []]);
});

it('refuses in a dry run what it would refuse to store', async () => {
  const scene = await Scene.of();
  await scene.change('members/n2', { tenure: { version: '1' } });
  await expect(scene.run(...EDIT, '--dry-run', '-s', 'ttl=soon')).rejects.toThrow(/ttl/);
});

it.each([
  ['-s', 'ttl=45'],
  ['-p', 'work_mem=16MB'],
  ['--apply', '-'],
  ['--append', 'postgresql.pg_hba=c'],
])('changes nothing when %s %s is repeated', async (...change) => {
  const scene = await Scene.of();
  await scene.change('config', { postgresql: { pg_hba: ['a', 'b'] } });
  scene.person.typed = '{"ttl": "1min", "postgresql": {"parameters": {"jit": "off"}}}';
  expect(await resultOf(scene, '--force', ...change)).toMatchObject({ changed: true });
  const stored = await scene.value('config');
  expect(await resultOf(scene, '--force', ...change)).toMatchObject({ changed: false });
  expect(await scene.value('config')).toBe(stored);
});

it('asks no question in the midst of JSON', async () => {
  const scene = await Scene.of();
  await expect(resultOf(scene, '-s', 'ttl=45')).rejects.toThrow('add --force');
});
