/** The ledger's two commands, on jobs that are stand-ins. */
import { existsSync } from 'node:fs';
import { execa } from 'execa';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Job } from '../../scripts/ci/jobs.ts';
import { FAILED, reports, Scratch } from './ci-scratch.ts';

const FILE = 'test/one.real.test.ts';
const PATIENTLY = { timeout: 30_000 };
let scratch: Scratch;

beforeEach(() => {
  scratch = new Scratch();
});
afterEach(() => scratch.remove());

/** Each job notes its start, and runs what `does` has given it. That is outside of its key. */
function define(jobs: Record<string, Partial<Job>>): void {
  const all = Object.entries(jobs).map(([name, more]) => ({
    name,
    command: `echo ${name} >> out/started; . out/${name}`,
    files: [],
    atOnce: 1,
    ...more,
  }));
  scratch.write('scripts/ci/jobs.ts', `export const JOBS = ${JSON.stringify(all)};`);
  scratch.write('out/started', '');
  for (const { name } of all) does(name, 'true');
}
const does = (name: string, script: string) => scratch.write(`out/${name}`, script);
const started = () => scratch.read('out/started').trim().replaceAll('\n', ' ');
const entries = () => JSON.parse(scratch.read('.ci/ledger.json'));
const ledger = (...args: string[]) =>
  execa(process.execPath, [scratch.path('scripts/ci/main.ts'), ...args], { reject: false });

it('keeps what had ended when it is killed, lets the running job clean up, and continues there', async () => {
  define({ first: {}, second: {} });
  const cleansUp =
    "trap 'until [ -e out/killed ]; do sleep 0.05; done; echo stopping; touch out/clean; exit' TERM";
  // The sleeper reports its own pid, because a signal is lost that reaches it while it still has the shell's trap.
  const sleeps = "sh -c 'echo $$ > out/pid.new; mv out/pid.new out/pid; exec sleep 600'";
  does('second', `${cleansUp}; ${sleeps} & wait`);
  const run = ledger();
  await expect.poll(() => existsSync(scratch.path('out/pid')), PATIENTLY).toBe(true);
  run.kill('SIGKILL');
  await run;
  scratch.write('out/killed', '');
  const sleeper = `/proc/${scratch.read('out/pid').trim()}/cwd`;
  await expect.poll(() => existsSync(sleeper), PATIENTLY).toBe(false);
  await expect.poll(() => existsSync(scratch.path('out/clean')), PATIENTLY).toBe(true);
  expect(await ledger('--check')).toMatchObject({
    exitCode: 1,
    stdout: 'second: has never run\n1 of 2 jobs have a pass',
  });

  does('second', 'true');
  expect((await ledger()).exitCode).toBe(0);
  expect(started()).toBe('first second second');
  expect(await ledger('--check')).toMatchObject({ exitCode: 0, stdout: '2 of 2 jobs have a pass' });
});

it("records the times and the programs' versions", async () => {
  define({ busy: {} });
  const spin = 'while (process.cpuUsage().user < 1.2e6);';
  does(
    'busy',
    `${process.execPath} -e '${spin}'; echo 'etcd 3.4.23' > $TENURE_TEST_REPORT.programs`,
  );
  await ledger();
  const { seconds, cpuSeconds, programs } = entries().busy;
  expect(seconds).toBeGreaterThanOrEqual(2);
  expect(cpuSeconds ?? 1).toBeGreaterThanOrEqual(1);
  expect(programs).toEqual([`Node.js ${process.versions.node}`, 'etcd 3.4.23']);
});

it('reports a pass after a failure as flaky, until the key changes', async () => {
  define({ one: {} });
  does('one', `${reports(FILE, FAILED)}; exit 1`);
  expect((await ledger()).exitCode).toBe(1);
  does('one', 'true');
  await ledger();
  expect((await ledger('--check')).stdout).toMatch(/^FLAKY one: it first failed: a test\n1 of 1/);
  scratch.write('src/a.ts', '');
  expect((await ledger()).stdout).not.toContain('FLAKY');
});

it.each([
  ['a test', `${reports(FILE, { ...FAILED, violation: true })}; exit 1`],
  ['a fault run', 'echo "VIOLATION: 3 rows are lost" >&2; exit 1'],
])(
  'blocks the key under which %s has found a violation, also when that key returns',
  async (_what, script) => {
    define({ one: {} });
    scratch.write('src/a.ts', 'unsafe');
    does('one', script);
    await ledger();
    does('one', 'true');
    scratch.write('src/a.ts', 'mended');
    expect((await ledger()).exitCode).toBe(0);
    scratch.write('src/a.ts', 'unsafe');
    expect(await ledger('--again')).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('one: blocked by a safety violation'),
    });
    expect(started()).toBe('one one');
  },
);

it('does not block a fault run that broke no guarantee', async () => {
  define({ one: {} });
  does('one', 'echo "VIOLATION: healed late"; exit 75');
  await ledger();
  expect(entries().one).toMatchObject({ passed: false });
  expect(entries().one.blocked).toBeUndefined();
});

it('counts a skipped test only if another job has run it', async () => {
  const skipping = (at: string) => reports(FILE, { skips: [{ at, reason: 'a (needs 17)' }] });
  define({ old: { files: [FILE] }, new: { files: [FILE] } });
  does('old', skipping('1'));
  does('new', skipping('1'));
  expect((await ledger()).exitCode).toBe(1);
  expect((await ledger('--check')).stdout).toContain(
    `old: every job skips a test of ${FILE}: a (needs 17)`,
  );
  does('new', skipping('2'));
  expect((await ledger('new')).exitCode).toBe(0);
  expect((await ledger('--check')).exitCode).toBe(0);
});

it.each([
  ['true', `${FILE} did not run`],
  [reports(FILE, { passed: 0 }), 'no test ran'],
  ['echo no root > $TENURE_TEST_REPORT.unavailable', 'Docker cannot run here: no root'],
])('gives no pass to a job that succeeds without running its tests: %s', async (script, cause) => {
  define({ one: { files: [FILE] } });
  does('one', script);
  await ledger();
  expect((await ledger('--check')).stdout).toContain(`one: failed: one: ${cause}`);
});

it('records nothing for a job whose inputs were edited while it ran', async () => {
  define({ one: {} });
  does('one', 'mkdir src; echo > src/a.ts');
  expect((await ledger()).stdout).toContain('NOT RECORDED');
  expect(existsSync(scratch.path('.ci/ledger.json'))).toBe(false);
});

it('runs jobs side by side, but none beside one that runs alone', async () => {
  define({ alone: {}, left: { atOnce: 2 }, right: { atOnce: 2 } });
  const meets = (other: string) =>
    `timeout 30 sh -c 'until grep -q ${other} out/started; do sleep 0.05; done' && ! grep -q alone out/started`;
  does('left', meets('right'));
  does('right', meets('left'));
  does('alone', 'test "$(grep -c passed .ci/ledger.json)" = 2');
  expect((await ledger()).stdout).toContain('3 of 3 jobs have a pass');
});

it('starts no job that would end after the time, and divides the jobs into shards', async () => {
  define({ long: {}, a: {}, b: {}, c: {} });
  scratch.write('.ci/ledger.json', '{"long": {"key": "old", "passed": true, "seconds": 3600}}');
  expect((await ledger('--minutes', '30', '--shard', '1/2')).exitCode).toBe(0);
  expect(started()).toBe('b');
  await ledger('--shard', '2/2');
  expect(started()).toBe('b a c');
});

it.each([[['--minutes', '0']], [['--shard', '3/2']], [['nothing']]])('refuses %j', async (args) => {
  define({ one: {} });
  const { exitCode, stderr } = await ledger(...args);
  expect([exitCode, stderr, started()]).toEqual([1, expect.stringContaining(`${args.at(-1)}`), '']);
});
