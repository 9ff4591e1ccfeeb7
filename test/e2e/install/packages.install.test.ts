/** The packages, as scripts/build/install-test.sh has installed them outside the checkout. */
import { existsSync, globSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openShell } from '../../ctl/completion/shell.ts';
import { Etcd, Lab, Node, waitFor } from '../../support/lab/index.ts';
import { guardIs } from '../cluster/guarded.ts';

const { TENURE_TEST_INSTALLS: INSTALLS, TENURE_TEST_DEB_ROOT: DEB_ROOT } = process.env;
if (!INSTALLS || !DEB_ROOT) throw new Error('run this file with `npm run test:install`');

/** Hides the checkout's Node.js. */
const env = { PATH: '/usr/bin:/bin', TENURE_NODE: '' };
const installed = (path: string): string => join(INSTALLS, path);
const fromDeb = (path: string): string => join(DEB_ROOT, path);

let lab: Lab;
let etcd: Etcd;
beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab, 1);
});
afterAll(() => lab.close());

/** Bootstraps a cluster with the programs in `bin`, which must use a Node.js from below `root`. */
async function expectBootstrap(name: string, bin: string, root: string): Promise<Node> {
  const node = await Node.create(lab, {
    scope: name,
    name,
    etcdHosts: etcd.hosts,
    daemon: [join(bin, 'tenure')],
    dcs: { ttl: 30, retry_timeout: 10 },
    env,
  });
  const { pid } = await node.start();
  await waitFor(
    `${name} to lead`,
    90_000,
    async () => (await node.rest('/primary')).status === 200,
  );
  await guardIs(node, 'armed');
  await node.query('CREATE TABLE written ()');
  expect((await node.rest('/ui')).text).toContain('ui/app.js');
  expect((await node.rest('/ui/manual/docs/incidents/etcd-down.md')).text).toContain('<h1');
  expect(readlinkSync(`/proc/${pid}/exe`)).toContain(`${root}/`);
  const list = async (): Promise<unknown> => {
    const args = ['-c', node.configFile, 'list', '-f', 'json'];
    return JSON.parse((await execa(join(bin, 'tenurectl'), args, { env, cwd: '/' })).stdout);
  };
  await expect
    .poll(list, { timeout: 30_000 })
    .toMatchObject([{ Member: name, Role: 'Leader', State: 'running' }]);
  return node;
}

describe('the npm package', () => {
  it.each([
    ['tarball-global', 'bin'],
    ['tarball-local', 'node_modules/.bin'],
    ['tarball-no-scripts', 'node_modules/.bin'],
    ['git-global', 'bin'],
    ['git-local', 'node_modules/.bin'],
  ])('bootstraps a cluster: %s', async (name, bin) => {
    const node = await expectBootstrap(name, installed(`${name}/${bin}`), installed(name));
    expect(await node.stop()).toMatchObject({ code: 0 });
  });

  it.each(['tarball-local', 'tarball-no-scripts', 'git-local', 'client-alone'])(
    "leaves the application's node alone, also after its next npm install: %s",
    (name) => {
      const links = globSync('node_modules/.bin/*', { cwd: installed(name) });
      expect(links.filter((link) => /\/node$/.test(link))).toEqual([]);
      expect(readdirSync(installed(`${name}/node_modules`)).join()).not.toContain('node-linux');
    },
  );

  it.each(['tarball-global', 'git-global'])('holds only what users need: %s', (name) => {
    const cwd = installed(`${name}/lib/node_modules/tenure`);
    const files = (pattern: string): string => globSync(pattern, { cwd }).sort().join(' ');
    expect(files('*')).toBe(
      'CHANGELOG.md LICENSE README.md SECURITY.md bin config.example.yaml deploy dist docs node_modules package.json',
    );
    expect(files('bin/tenure-*')).toBe(
      'bin/tenure-code-cache bin/tenure-etcd bin/tenure-guard bin/tenure-notify bin/tenure-pgbouncer bin/tenure-watchdog',
    );
    expect(files('node_modules/node-linux-*/include')).toBe('');
    expect(files('dist/*')).toMatch(
      /^dist\/agent\.js dist\/build-\w+ dist\/cli\.js dist\/client dist\/dashboard dist\/machine\.js$/,
    );
    const notices = readFileSync(join(cwd, files('dist/*/lib/agent.cjs.LICENSES.txt')), 'utf8');
    expect(notices).toMatch(/^==== pg \S+ \(MIT\)[^=]+Permission is hereby granted/m);
  });
});

describe('the .deb', () => {
  it('bootstraps a cluster, and allows an upgrade but no removal while the daemon runs', async () => {
    const control = join(lab.path('control'), 'DEBIAN');
    await execa('dpkg-deb', ['--control', installed('tenure.deb'), control]);
    const script = (name: string, ...args: string[]) =>
      execa(join(control, name), args, { env: { DPKG_ROOT: DEB_ROOT.replace(/\/$/, '') } });

    const node = await expectBootstrap('deb', fromDeb('usr/bin'), fromDeb('usr/lib/tenure'));
    await script('prerm', 'upgrade', '9.9.9');
    await expect(script('prerm', 'remove')).rejects.toThrow(
      `a daemon is running (pid ${node.daemon?.pid})`,
    );
    expect((await node.rest('/primary')).status).toBe(200);

    await node.stop();
    await script('prerm', 'remove');
  });

  it('has a unit whose program accepts the example configuration', async () => {
    const unit = readFileSync(fromDeb('usr/lib/systemd/system/tenure@.service'), 'utf8');
    const [, program = '', folder = ''] = /^ExecStart=(\S+) (\S+)\/%i\.yml$/m.exec(unit) ?? [];
    expect(existsSync(fromDeb(folder))).toBe(true);
    const example = fromDeb('usr/share/doc/tenure/examples/config.example.yaml');
    const { stdout } = await execa(fromDeb(program), ['--validate-config', '-i', '-p', example], {
      env,
    });
    expect(stdout).toContain('scope: "demo"');
  });

  it.each([
    ['bash', 'source /usr/share/bash-completion/bash_completion'],
    ['zsh', 'fpath+=($XDG_DATA_DIRS/zsh/vendor-completions); autoload -U compinit; compinit -u -D'],
  ] as const)('has a completion that %s loads by itself', async (name, setup) => {
    const shell = await openShell(name, setup, lab.path(name), {
      PATH: `${fromDeb('usr/bin')}:${env.PATH}`,
      XDG_DATA_DIRS: fromDeb('usr/share'),
    });
    onTestFinished(() => shell.close());
    const words = await shell.wordsAfter('tenurectl bac\tcr\t--type=d\t');
    expect(words).toEqual(['backup', 'create', '--type=diff']);
    const afterSudo = await shell.wordsAfter('sudo tenurectl li\t--format=ya\t');
    expect(afterSudo).toEqual(['tenurectl', 'list', '--format=yaml']);
  });

  it('has the example files that its manual links to', () => {
    const cwd = fromDeb('usr/share/doc/tenure');
    const link = /(?<=\]\()(?:\.\.\/)*(?:deploy\/|config\.example)[^)#]*/g;
    const targets = globSync(['README.md', 'docs/**/*.md'], { cwd }).flatMap((page) =>
      (readFileSync(join(cwd, page), 'utf8').match(link) ?? []).map((to) => join(page, '..', to)),
    );
    expect(targets).toContain('config.example.yaml');
    expect(targets.filter((target) => !existsSync(join(cwd, target)))).toEqual([]);
  });

  it('owns no data, and no configuration but its rules for apt and needrestart', async () => {
    const { stdout } = await execa('dpkg-deb', ['--contents', installed('tenure.deb')]);
    expect(stdout.match(/(?<= )\.\/(?!usr\/)\S+/g)).toEqual([
      './etc/',
      './etc/apt/',
      './etc/apt/apt.conf.d/',
      './etc/apt/apt.conf.d/02autoremove-tenure',
      './etc/needrestart/',
      './etc/needrestart/conf.d/',
      './etc/needrestart/conf.d/tenure.conf',
      './etc/tenure/',
    ]);
  });
});
