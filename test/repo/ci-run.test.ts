/** The control flow of .ci/run, in a copy whose tests are stand-ins and whose clock only they advance. */
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { chosenJobs } from '../../scripts/ci/choice.ts';
import { COMMON_JOBS, SLOW_JOBS } from '../../scripts/ci/jobs.ts';
import { find, ROOT } from '../support/files.ts';
import { ScratchRepository } from './scratch-repository.ts';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });

const JOBS = [...COMMON_JOBS, ...SLOW_JOBS];
const MODEL = 'test/model/takeover.sim.test.ts';
const BACKUP = 'test/backup/backup.real.test.ts';

describe('the jobs', () => {
  it('have every test file but those for Kubernetes and a release, and only files that exist', () => {
    const all = find('test/**/*.test.ts').filter(
      (file) => !/\.(kubernetes|release)\.test/.test(file),
    );
    const named = JOBS.flatMap(({ files, args }) => [
      ...files,
      ...args.filter((one) => one.endsWith('.test.ts')),
    ]);
    expect([...new Set(named)].sort()).toEqual(all);
  });

  it('name sources that exist', () => {
    const written = SLOW_JOBS.filter(({ by, inputs }) => by !== 'files' || inputs);
    expect(written.filter((job) => find(job.inputs ?? job.sources ?? 'src').length === 0)).toEqual(
      [],
    );
  });

  const chosen = (request: object) =>
    chosenJobs({ changed: [], turn: 0, ...request }).filter(({ inputs }) => !inputs);

  it.each([
    ['two halves', [{ part: 'first-half' }, { part: 'second-half' }]],
    [
      'shares',
      [
        { part: 'common' },
        ...[1, 2, 3].map((one) => ({ part: 'rotated', share: `${one}/3`, turn: 7 })),
      ],
    ],
  ])('divide into %s, which repeat none', (_name, requests) => {
    const names = (jobs: typeof JOBS) => jobs.map(({ name }) => name).sort();
    expect(names(requests.flatMap(chosen))).toEqual(names(JOBS.filter(({ inputs }) => !inputs)));
  });

  it.each([
    ['src/backup/plan.ts', BACKUP],
    [BACKUP, BACKUP],
    ['src/core/decide.ts', 'takeovers'],
    ['docs/guide/docker-hosts.md', 'hosts'],
  ])('of a change in %s include %s', (file, name) => {
    const names = chosen({ part: 'changed', changed: [file] }).map((job) => job.name);
    expect(names).toContain(name);
    expect(names).not.toContain('test/notify/notify.real.test.ts');
  });
});

describe('.ci/run', () => {
  /** For npm and sh: reports one test for each file that the real command would run. */
  const STAND_IN = `#!/bin/sh
[ -n "$TENURE_TEST_REPORT" ] || exit 0
[ "$*" != test ] || set -- ${COMMON_JOBS[0]?.files.join(' ')}
code=0 passed=0 results= times=
for file; do
  case $file in
    "$FORGOTTEN") continue ;;
    "$FAILING") status=failed code=1 ;;
    *.test.ts) status=passed passed=$((passed + 1)) times=$times,\\"$file\\":7 ;;
    *) continue ;;
  esac
  test='{"fullName":"a test","status":"'$status'","failureMessages":["rows are lost"]}'
  results=$results,'{"name":"/'$file'","status":"'$status'","assertionResults":['$test']}'
done
echo '{"numPassedTests":'$passed',"testResults":['"\${results#,}"']}' > "$TENURE_TEST_REPORT"
echo "{\${times#,}}" > "$TENURE_TEST_REPORT.times"
exit $code
`;
  /** Once it was unset, SECONDS is an ordinary variable. */
  const CLOCK = `unset SECONDS
SECONDS=0
npm() { [ "$1" != test ] || SECONDS=$((SECONDS + 600)); command npm "$@"; }
env() { SECONDS=$((SECONDS + 480)); command env "$@"; }
`;
  const NO_RECORD = '{"seconds":{},"passedInputs":{}}';
  let repository: ScratchRepository;

  function run(variables: Readonly<Record<string, string>>, ...args: readonly string[]) {
    const { root } = repository;
    const env = {
      PATH: `${root}/stand-ins:${process.env.PATH}`,
      BASH_ENV: `${root}/stand-ins/clock`,
      ...variables,
    };
    const stdio = ['ignore', 'pipe', 'pipe'] as const;
    const result = spawnSync('bash', [`${root}/.ci/run`, ...args], {
      env,
      encoding: 'utf8',
      stdio: [...stdio],
    });
    return { ...result, titles: result.stdout.match(/(?<=^== )[a-z]+/gm)?.join(' ') };
  }

  beforeAll(() => {
    repository = new ScratchRepository();
    for (const path of ['.ci', 'scripts/ci', 'test'])
      cpSync(join(ROOT, path), join(repository.root, path), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(repository.root, 'node_modules'));
    repository.write('package.json', '{"type":"module"}');
    repository.write('scripts/build/audit.mjs', '');
    repository.write('scripts/ci/record.json', NO_RECORD);
    repository.write('stand-ins/clock', CLOCK);
    for (const name of ['npm', 'sh']) repository.write(`stand-ins/${name}`, STAND_IN, 0o755);
    repository.commit(0);
    repository.commit(1, 'src/backup/changed.ts');
  });
  afterAll(() => repository.remove());

  const CHANGED = { TENURE_CI_BASE: 'HEAD~1' };

  it('takes the changed tests after the common part, stops by the clock, and names the rest', () => {
    const { titles, status, stdout } = run({ ...CHANGED, TENURE_CI_MINUTES: '26' });
    expect(titles).toBe('quick rest files summary');
    expect(stdout).not.toContain(`SKIPPED ${BACKUP}`);
    expect(stdout).toContain('SKIPPED takeovers (the whole job): the time did not allow it\n');
    expect([status, stdout]).toEqual([0, expect.stringMatching(/\n\d+ passed, 0 failed\n$/)]);
  });

  it('fails on a failed test, and on a file that was due and did not run', () => {
    const forgotten = 'test/backup/verify.real.test.ts';
    const { status, stdout } = run({
      ...CHANGED,
      TENURE_CI_MINUTES: '26',
      FAILING: BACKUP,
      FORGOTTEN: forgotten,
    });
    expect(stdout).toContain(`FAILED ${BACKUP}: a test\n    rows are lost\n`);
    expect(stdout).toContain(`FAILED ${forgotten}: skipped without a declared reason`);
    expect([status, stdout]).toEqual([1, expect.stringMatching(/\n\d+ passed, 2 failed\n$/)]);
  });

  it('records what passed, and runs the model again only when its inputs change', () => {
    onTestFinished(() => repository.write('scripts/ci/record.json', NO_RECORD));
    const variables = { ...CHANGED, TENURE_CI_PART: 'changed', TENURE_CI_MINUTES: 'all' };
    run({ ...variables, FAILING: BACKUP }, '--record');
    const { seconds } = JSON.parse(
      readFileSync(join(repository.root, 'scripts/ci/record.json'), 'utf8'),
    );
    expect([seconds[MODEL], seconds[BACKUP]]).toEqual([7, undefined]);
    expect(run(variables, '--plan').stdout).not.toContain(MODEL);
    rmSync(join(repository.root, 'test/model/takeover.pml'));
    expect(run(variables, '--plan').stdout).toContain(MODEL);
  });

  it.each([
    ['TENURE_MUTANT_SHARE', '7/6'],
    ['TENURE_CI_PART', 'all'],
    ['TENURE_CI_MINUTES', '0'],
    ['TENURE_CI_BASE', 'nowhere'],
  ])('refuses %s=%s', (name, value) => {
    expect(run({ [name]: value })).toMatchObject({
      status: 2,
      stdout: expect.stringMatching(/\n0 passed, 1 failed\n$/),
      stderr: expect.stringContaining(`found "${value}"`),
    });
  });
});
