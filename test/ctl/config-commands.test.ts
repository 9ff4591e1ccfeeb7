/** `edit-config`: how values are given, what is shown, and that nobody's change is overwritten. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { difference } from '../../src/ctl/config-commands.ts';
import { edit } from '../../src/ctl/editor.ts';
import { Scene } from './scene.ts';

const folder = mkdtempSync(join(tmpdir(), 'ctl-'));
afterAll(() => rmSync(folder, { recursive: true }));

function file(text: string): string {
  const path = join(folder, 'config.yml');
  writeFileSync(path, text);
  return path;
}

type Config = Record<string, unknown> & { postgresql?: { parameters: Record<string, unknown> } };
const config = async (scene: Scene): Promise<Config> =>
  JSON.parse((await scene.value('config')) ?? '{}');

describe('edit-config', () => {
  it('sets values and parameters, shows the difference, and asks', async () => {
    const scene = await Scene.of();
    scene.person.answers = ['y'];
    const sets = ['-s', 'ttl=20', '-s', 'failsafe_mode=null', '-p', 'pg_stat_statements.max=99'];
    const said = await scene.said('edit-config', ...sets);
    expect(await config(scene)).toMatchObject({
      ttl: 20,
      loop_wait: 10,
      postgresql: { parameters: { 'pg_stat_statements.max': 99, max_connections: 60 } },
    });
    expect(await config(scene)).not.toHaveProperty('failsafe_mode');
    expect(said.split('\n').filter((line) => /^[-+]/.test(line))).toEqual([
      '--- ',
      '+++ ',
      '-failsafe_mode: true',
      '+    pg_stat_statements.max: 99',
      '-ttl: 30',
      '+ttl: 20',
    ]);
    expect(said).toMatch(/\nConfiguration changed\n$/);
  });

  it('writes no units where a Patroni expects a number', async () => {
    const scene = await Scene.of();
    await scene.run('edit-config', '--force', '-s', 'maximum_lag_on_failover=1MB');
    expect(await config(scene)).toMatchObject({ maximum_lag_on_failover: 1_048_576 });
  });

  it('lays a file over what there is, or puts it in its place', async () => {
    const scene = await Scene.of();
    await scene.run(
      'edit-config',
      '--force',
      '--apply',
      file('postgresql: {use_slots: null}\nx: [1]'),
    );
    expect(await config(scene)).toMatchObject({
      x: [1],
      ttl: 30,
      postgresql: { use_pg_rewind: true },
    });
    expect((await config(scene)).postgresql).not.toHaveProperty('use_slots');
    await scene.run('edit-config', '--force', '--replace', file('ttl: 40\nloop_wait: 10'));
    expect(await config(scene)).toEqual({ ttl: 40, loop_wait: 10 });
  });

  it('takes standard input only with --force, which nobody could be asked beside', async () => {
    const scene = await Scene.of();
    scene.person.typed = 'ttl: 25';
    expect(await scene.run('edit-config', '--apply', '-')).toBe(1);
    expect(scene.person.output).toContain('Use --force option');
    expect(await config(scene)).toMatchObject({ ttl: 30 });
    await scene.run('edit-config', '--apply', '-', '--force');
    expect(await config(scene)).toMatchObject({ ttl: 25 });
  });

  it('hands it to an editor when nothing else is said', async () => {
    const scene = await Scene.of();
    expect(await scene.said('edit-config')).toBe('Not changed\n');
    scene.edited = (text) => text.replace('ttl: 30', 'ttl: 35');
    await scene.run('edit-config', '--force', '-q');
    expect(await config(scene)).toMatchObject({ ttl: 35 });
  });

  it('never overwrites what somebody else has changed meanwhile', async () => {
    const scene = await Scene.of();
    scene.person.confirm = async () => {
      await scene.change('config', { loop_wait: 5 });
      return true;
    };
    const why = 'Config modification aborted due to concurrent changes';
    await expect(scene.run('edit-config', '-s', 'ttl=20')).rejects.toThrow(why);
    expect(await config(scene)).toMatchObject({ ttl: 30, loop_wait: 5 });
  });

  it('joins the place of the saved edits to a message that ends with a sentence', async () => {
    const scene = await Scene.of();
    scene.edited = (text) => text.replace('ttl: 30', 'ttl: 40');
    scene.person.confirm = () => Promise.reject(new Error('Nothing was changed.'));
    await expect(scene.run('edit-config')).rejects.toThrow('Nothing was changed\nyour edits');
  });

  it('keeps what was typed when it cannot be used', async () => {
    const scene = await Scene.of();
    const before = await scene.value('config');
    const typed = 'ttl: [30';
    scene.edited = () => typed;
    await expect(scene.run('edit-config', '--force')).rejects.toThrow(
      /\nyour edits are saved in \/kept\/1$/,
    );
    expect(scene.kept).toEqual([typed]);
    expect(await scene.value('config')).toBe(before);
  });

  it('never takes nothing for an empty configuration', async () => {
    const scene = await Scene.of();
    const before = await scene.value('config');
    scene.edited = () => '# all gone\n';
    for (const options of [['--replace', '-'], ['--replace', file('')], ['--apply', '-'], []])
      await expect(scene.run('edit-config', '--force', ...options)).rejects.toThrow('is empty');
    expect(await scene.value('config')).toBe(before);
  });

  it('writes nothing for a cluster that is not there', async () => {
    const scene = new Scene();
    const why = 'cluster not found in etcd; check the cluster name and namespace';
    await expect(scene.run('edit-config', '--force', '-s', 'ttl=20')).rejects.toThrow(why);
    await expect(scene.run('show-config')).rejects.toThrow(why);
    expect(await scene.value('config')).toBeUndefined();
  });

  it('refuses what a member that runs Tenure could not use', async () => {
    const scene = await Scene.of();
    const args = ['edit-config', '--force', '-s', 'ttl=soon'];
    await scene.change('members/n2', { tenure: { version: '0.1.0' } });
    await expect(scene.run(...args)).rejects.toThrow(/ttl: found "soon", allowed: seconds/);
    await scene.change('members/n2', { tenure: null });
    expect(await scene.run(...args)).toBe(0);
  });

  it('says how a value is written', async () => {
    const scene = await Scene.of();
    await expect(scene.run('edit-config', '-s', 'ttl')).rejects.toThrow('allowed: KEY=VALUE');
  });
});

describe('a difference', () => {
  const lines = (from: number, to: number): string[] =>
    Array.from({ length: to - from + 1 }, (_, index) => `l${from + index}`);

  it('is that of diff -u', () => {
    const before = lines(1, 30).join('\n');
    const after = [...lines(1, 4), 'new', ...lines(6, 24), ...lines(26, 30)].join('\n');
    expect(difference(before, after)).toEqual([
      '--- ',
      '+++ ',
      '@@ -2,7 +2,7 @@',
      ' l2',
      ' l3',
      ' l4',
      '-l5',
      '+new',
      ' l6',
      ' l7',
      ' l8',
      '@@ -22,7 +22,6 @@',
      ' l22',
      ' l23',
      ' l24',
      '-l25',
      ' l26',
      ' l27',
      ' l28',
    ]);
    expect(difference(before, before)).toEqual([]);
  });
});

describe('an editor', () => {
  it('may have arguments, and leaves no file behind', async () => {
    expect(await edit('ttl: 30\n', 'bench', 'sed -i s/30/20/')).toBe('ttl: 20\n');
    const path = await edit('', 'bench', `sh ${file('echo "$1" > "$1"')}`);
    expect(path).toMatch(/bench-config\.yaml\n$/);
    expect(existsSync(path.trim())).toBe(false);
  });

  it('may be interrupted from the keyboard, which is not for us', () => {
    const editor = `sh ${file('kill -INT $PPID; sleep 0.1; echo "ttl: 20" > "$1"')}`;
    const module = new URL('../../src/ctl/editor.ts', import.meta.url);
    const script = `import { edit } from '${module}';
      process.stdout.write(await edit('ttl: 30', 'bench', '${editor}'));`;
    const args = ['--input-type=module', '--eval', script];
    const { stdout, signal } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    expect({ stdout, signal }).toEqual({ stdout: 'ttl: 20\n', signal: null });
  });

  it('that fails or is not there changes nothing', async () => {
    await expect(edit('', 'x', 'false')).rejects.toThrow('Editor exited with return code 1');
    await expect(edit('', 'x', 'no-such-editor')).rejects.toThrow('which cannot be found');
  });
});
