/** scripts/env/cache.sh, in a checkout whose only input is the folder `input`. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { beforeEach, expect, it } from 'vitest';

const SCRIPT = join(import.meta.dirname, '../../scripts/env/cache.sh');

let cwd: string;
const at = (path: string): string => join(cwd, path);
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'cache-'));
  mkdirSync(at('input'));
  for (const file of ['.dockerignore', 'input/a', 'builds']) writeFileSync(at(file), '');
  return () => rmSync(cwd, { recursive: true });
});

/** Prints the entry. Its build runs `during` between its first file and its last. */
async function entry(during = ':', text = 'text'): Promise<string> {
  const script = `. "$0"
    build() { printf x >> builds; : > "$1/first"; ${during}; cp input/* "$1"; }
    cached thing "${text}" input build
    echo "$entry"`;
  const env = { TENURE_CONTAINERS_CACHE: at('cache') };
  return (await execa('sh', ['-euc', script, SCRIPT], { cwd, env })).stdout;
}
const builds = (): number => readFileSync(at('builds'), 'utf8').length;

it('builds once for the same inputs, whatever their times', async () => {
  const first = await entry();
  utimesSync(at('input/a'), 1, 1);
  expect([await entry(), builds()]).toEqual([first, 1]);
});

it.each([
  ['content', () => writeFileSync(at('input/a'), 'new')],
  ['mode', () => chmodSync(at('input/a'), 0o755)],
  ['name', () => renameSync(at('input/a'), at('input/b'))],
])('builds again for another %s, and keeps the earlier entry', async (_what, change) => {
  const first = await entry();
  change();
  expect(await entry()).not.toBe(first);
  expect([builds(), existsSync(first)]).toEqual([2, true]);
});

it.each([
  ['failed', 'echo the reason; false', 'the reason'],
  ['was killed', 'kill -9 $$; exit', 'SIGKILL'],
  ['saw its input change', 'echo new > input/a', 'the checkout changed during the build'],
])('keeps nothing of a build that %s', async (_what, during, message) => {
  await expect(entry(during)).rejects.toThrow(message);
  writeFileSync(at('input/a'), '');
  expect([readdirSync(await entry()), builds()]).toEqual([['a', 'first'], 2]);
});

it('gives two builds at once the same whole entry', async () => {
  const untilBothBuild = 'while grep -qx x builds; do sleep 0.05; done';
  const [one, other] = await Promise.all([entry(untilBothBuild), entry(untilBothBuild)]);
  expect([other, readdirSync(one), readdirSync(dirname(one)).length]).toEqual([
    one,
    ['a', 'first'],
    1,
  ]);
});

it('keeps the twelve entries last used, for two weeks', async () => {
  const lastUsed = (path: string, days: number): void =>
    utimesSync(path, new Date(), new Date(Date.now() - days * 86_400_000));
  const old = await entry(':', 'old');
  lastUsed(old, 15);
  const used = await entry(':', 'used');
  expect(existsSync(old)).toBe(false);

  lastUsed(used, 13);
  const others = Array.from({ length: 11 }, (_, days) => join(dirname(used), `other-${days}`));
  others.forEach((other, days) => {
    mkdirSync(other);
    lastUsed(other, days);
  });
  await entry(':', 'used');
  await entry(':', 'new');
  expect([used, ...others].filter((one) => !existsSync(one))).toEqual([others.at(-1)]);
});
