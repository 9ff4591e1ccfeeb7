/** Tab in a real bash and a real zsh, with member names from a real etcd. */
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { CHECKOUT, Etcd, Lab } from '../../support/lab/index.ts';
import { type InteractiveShell, openShell } from './shell.ts';

const ODD = `odd $(touch ran) \`touch ran\`;'"*:\\ !! é`;
let lab: Lab;
let etcd: Etcd;
let cwd: string;

beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab, 1);
  cwd = lab.path('home');
  for (const key of ['demo/members/first', `demo/members/${ODD}`, 'other/members/far'])
    await etcd.put(`/service/${key}`, '{}');
  writeFileSync(join(cwd, 'my site.yml'), `scope: demo\netcd3:\n  hosts: ${etcd.hosts}\n`);
  mkdirSync(join(cwd, 'my sub'));
  // A file must not be offered where none is expected.
  writeFileSync(join(cwd, 'unrelated'), '');
});
afterAll(() => lab.close());

describe.each([
  ['bash', 'source <(tenurectl completion bash)'],
  ['zsh', 'autoload -U compinit; compinit -u -D; source <(tenurectl completion zsh)'],
] as const)('%s', (name, setup) => {
  let shell: InteractiveShell;
  beforeAll(async () => {
    shell = await openShell(name, setup, cwd, {
      PATH: `${join(CHECKOUT, 'bin')}:${process.env.PATH}`,
      TENURECTL_CONFIG_FILE: join(cwd, 'my site.yml'),
    });
  });
  afterAll(() => shell?.close());

  /** On a busy machine etcd can be too slow for the lookup, and a user presses Tab again. */
  async function expectWords(keys: string, words: readonly unknown[]): Promise<void> {
    for (let attemptsLeft = 2; ; attemptsLeft--) {
      const found = await shell.wordsAfter(`tenurectl ${keys}`);
      try {
        return expect(found).toEqual(words);
      } catch (error) {
        if (attemptsLeft === 0) throw error;
      }
    }
  }

  it.each([
    ['bac\tcr\t--type=d\t', ['backup', 'create', '--type=diff']],
    ['restart d\tf\t--pend\t', ['restart', 'demo', 'first', '--pending']],
    ['--config-file=my\\ si\t', ['--config-file=my site.yml']],
    ['import --bin-dir my\t', ['import', '--bin-dir', expect.stringMatching(/^my sub\/?$/)]],
    ['query -U unrel\t', ['query', '-U', 'unrel']],
    ["-c ~/my\\ site.yml reinit other 'f\t", ['-c', expect.any(String), 'reinit', 'other', 'far']],
  ])('completes %j', async (keys, words) => {
    await expectWords(keys, words);
  });

  it('inserts a name from etcd as text', async () => {
    await expectWords('dsn -m o\t', ['dsn', '-m', ODD]);
    expect(existsSync(join(cwd, 'ran'))).toBe(false);
  });

  it('returns to the prompt when etcd does not answer', async () => {
    let connections = 0;
    const silent = createServer((socket) => {
      connections++;
      socket.on('error', () => undefined).resume();
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void silent.close());
    await once(silent, 'listening');
    const url = `etcd3://127.0.0.1:${(silent.address() as AddressInfo).port}`;
    await expectWords(`-d ${url} flush demo s\t`, ['-d', url, 'flush', 'demo', 'switchover']);
    expect(connections).toBeGreaterThan(0);
  });
});
