/** What the completion scripts are told. shells.real.test.ts has the scripts in their shells. */
import { homedir } from 'node:os';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { Command } from 'commander';
import { expect, it, vi } from 'vitest';
import type { OpenSessions } from '../../../src/ctl/completion/names.ts';
import { reply } from '../../../src/ctl/completion/reply.ts';
import { Scene } from '../scene.ts';

const BREAKS = ' \t\n"\'@><=;|&(:';

async function completed(line: string, scene?: Scene): Promise<string> {
  const used = scene ?? (await Scene.of());
  used.person.typed = `tenurectl ${line}`;
  const said = await used.said('__complete', 'bash', '--', BREAKS);
  expect(used.person.warnings).toEqual([]);
  return said
    .replace(/^words\n/, '')
    .trim()
    .replaceAll('\n', ' ');
}

it.each([
  ['switch', 'switchover switchover-site'],
  ['_', ''],
  ['unknown ', ''],
  ['backup ', 'create verify cancel list restore restore-discarded help'],
  ['help backup c', 'create cancel'],
  ['help restart ', ''],
  ['-k -c tenure.yml -d etcd3://a:2379/x hi', 'history'],
  ['completion ', 'bash zsh'],
  ['completion zsh ', ''],
  ['switchover --c', '--candidate --config-file'],
  ['switchover --m', ''],
  ['query --co', '--command'],
  ['backup create --no', '--no-wait'],
  ['backup create --type ', 'full diff incr'],
  ['list -ef ya', 'yaml'],
  ['list --format=js', 'json'],
  ['list --unknown=', ''],
  ['list -- --f', ''],
  ['-c ', 'files'],
  ['list --config-file=/et', 'files'],
  ['query -c ', ''],
  ['query -f ', 'files'],
  ['import ', 'files'],
  ['import --bin-dir ', 'directories'],
  ['restart ', 'bench'],
  ['restart bench ', 'n1 n2 n3'],
  ['restart -r replica bench n2 --force ', 'n1 n3'],
  ['restart -rreplica bench n2', 'n2'],
  ['switchover --candidate ', 'n1 n2 n3'],
  ['switchover bench ', ''],
  ['list bench ', ''],
  ['flush bench n1 ', 'restart switchover n2 n3'],
  ['token revoke bench ', ''],
  ['drain n', 'n1 n2 n3'],
  ['undrain bench ', 'n1 n2 n3'],
  ['restart bench --roll', '--rolling'],
  ['upgrade --fi', '--finish'],
])('"tenurectl %s" is completed with "%s"', async (line, words) => {
  expect(await completed(line)).toBe(words);
});

it.each([
  ['o', String.raw`o\ \$\(x\)\:\'é`],
  ['o\\', String.raw`o\ \$\(x\)\:\'é`],
  [String.raw`o\ \$\(x\):`, String.raw`\'é`],
  ['"o', ''],
  ["'o", ''],
  [String.raw`"o \$(`, String.raw`o \$(x):'é`],
  ["'n", 'n1 n2 n3'],
  ['e', ''],
  ['-- -', ''],
])('quotes a name, or leaves it out: %s', async (typed, words) => {
  const scene = await Scene.of();
  for (const name of ["o $(x):'é", 'e\u001b[2J', 'e\nfiles', '--force'])
    await scene.put(`members/${name}`, (await scene.value('members/n2')) ?? '');
  expect(await completed(`restart bench ${typed}`, scene)).toBe(words);
});

function newProgram(): Command {
  const program = new Command('tenurectl')
    .option('-c, --config-file <file>')
    .option('-d, --dcs-url <url>')
    .option('-k, --insecure');
  program
    .command('new')
    .description('a: b')
    .usage('[options] [cluster] <member>')
    .argument('<names...>')
    .option('--candidate <name>');
  return program;
}

it.each([
  ['new ', 'bench n1 n2 n3', {}, []],
  ['new n1 --candidate ', 'n2 n3', {}, []],
  ['new other n1 --candidate ', 'n2 n3', {}, ['other']],
  [
    '-kc ~/a\\ b.yml new "o"ther --dcs-url=etcd3://e:1 ',
    'n1 n2 n3',
    { configFile: `${homedir()}/a b.yml`, dcsUrl: 'etcd3://e:1', insecure: true },
    ['other'],
  ],
])('completes a new command from its usage line: %s', async (line, words, globals, clusters) => {
  const { session } = await Scene.of();
  const open = vi.fn<OpenSessions>(async () => [session]);
  const said = await reply(newProgram(), open, 'zsh', `tenurectl ${line}`, '');
  expect(said).toBe(`words\n${words.replaceAll(' ', '\n')}\n`);
  expect(open.mock.calls).toEqual([[{ insecure: false, ...globals }, clusters]]);
});

it('reads no configuration unless a name is expected', async () => {
  const open = vi.fn<OpenSessions>();
  expect(await reply(newProgram(), open, 'zsh', 'tenurectl ', '')).toMatch(/^words\nnew:a: b\n/);
  expect(open).not.toHaveBeenCalled();
});

it('offers what it has when the configuration is wrong or etcd is silent', async () => {
  const complete = (open: OpenSessions) => reply(newProgram(), open, 'zsh', 'tenurectl new ', '');
  expect(await complete(() => Promise.reject(new Error('no such file')))).toBe('words\n');
  const { session } = await Scene.of();
  vi.spyOn(session.store, 'read').mockReturnValue(new Promise(() => undefined));
  expect(await complete(async () => [session])).toBe('words\nbench\n');
});

it('does not count its own work, which is slow on a busy machine, as waiting', async () => {
  const { session } = await Scene.of();
  const open: OpenSessions = async () => {
    await setImmediate();
    // Blocks the event loop, as loading the etcd client does.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100);
    await setTimeout(1);
    return [session];
  };
  const said = await reply(newProgram(), open, 'zsh', 'tenurectl new bench ', '');
  expect(said).toBe('words\nn1\nn2\nn3\n');
});
