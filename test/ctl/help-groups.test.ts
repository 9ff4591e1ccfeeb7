import { expect, it } from 'vitest';
import { Scene } from './scene.ts';

async function help(...args: string[]): Promise<string> {
  const scene = new Scene();
  await expect(scene.run(...args)).rejects.toMatchObject({ exitCode: 0 });
  return scene.person.output;
}

it('--help has every command in a group of src/ctl/help-groups.ts', async () => {
  const text = await help('--help');
  expect(text.match(/^Commands:\n(?: .*\n)+/m)?.[0]).toBeUndefined();
  expect(text.match(/^\w.*:$/gm)?.slice(0, 4)).toEqual([
    'Options:',
    'Inspect the cluster:',
    'Control failover:',
    'Maintain and upgrade:',
  ]);
  expect(text).toMatch(/^Maintain and upgrade:\n {2}restart +restart PostgreSQL/m);
  expect(text).not.toContain('__complete');
  expect(text.split('\n').filter((line) => line.length > 80)).toEqual([]);
});

it('the help of a command shows its own subcommands with their arguments', async () => {
  expect(await help('help', 'backup')).toMatch(/^Commands:\n {2}create \[options\] \[cluster\]/m);
});
