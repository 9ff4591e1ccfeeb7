/** `tenurectl` with values that are too deep, empty, secret or several lines long. */
import { expect, it } from 'vitest';
import { file } from '../config/files.ts';
import { Scene } from './scene.ts';

it('shows and repairs a /config that was stored too deep', async () => {
  const scene = await Scene.of();
  await scene.put('config', `{"ttl":40,"a":${'{"a":'.repeat(20_000)}1${'}'.repeat(20_001)}`);
  expect(await scene.said('show-config')).toMatch(/limit of 64 levels.*ttl: 40/s);
  await scene.run('edit-config', '--force', '-s', 'a=null');
  expect(await scene.value('config')).toBe('{"ttl":40}');
});

it.each([
  ['a long path', `${'a.'.repeat(64)}a=1`, /limit of 64 levels/],
  ['an unquoted password', 'a.password=*Secret1', /^(?!.*Secret1).*quotes/s],
])('edit-config refuses %s', async (_what, pair, message) => {
  const scene = await Scene.of();
  await expect(scene.run('edit-config', '--force', '-s', pair)).rejects.toThrow(message);
});

it('keeps a slot without a value in --replace, and warns that --apply does not', async () => {
  const scene = await Scene.of();
  const path = file('slots:\n  backup:\n');
  await scene.run('edit-config', '--force', '--apply', path);
  await scene.run('edit-config', '--force', '--replace', path);
  expect(await scene.value('config')).toBe('{"slots":{"backup":null}}');
  expect(scene.person.warnings).toEqual([expect.stringContaining('slots.backup has no value')]);
});

it('prints one tsv line for each member', async () => {
  const scene = await Scene.of();
  await scene.change('members/n2', { tags: { a: 'a\nb', b: 'c\td', c: 'long '.repeat(60) } });
  const said = await scene.said('list', '-f', 'tsv');
  expect(said).toContain('{a: "a\\nb", b: "c\\td", ');
  expect(said.trimEnd().split('\n')).toHaveLength(4);
});
