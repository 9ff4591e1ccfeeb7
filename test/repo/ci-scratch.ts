/** A copy of the checkout's tools for CI in a temporary repository, where a test supplies the jobs and the test files. */
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { execaSync } from 'execa';
import { ROOT } from '../support/files.ts';
import type { FileResult } from '../support/results.ts';

const COPIED = ['.ci/run', '.ci/gate.ts', 'scripts/ci', 'test/support', 'test/mutants/share.ts'];

export class Scratch {
  readonly root = mkdtempSync(join(tmpdir(), 'tenure-ci-'));

  constructor() {
    for (const path of COPIED) cpSync(join(ROOT, path), this.path(path), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), this.path('node_modules'));
    this.write('package.json', '{"type":"module"}');
    this.write('.gitignore', 'node_modules\n/out\n');
    mkdirSync(this.path('out'));
    execaSync('git', ['init'], { cwd: this.root });
  }

  path(file: string): string {
    return join(this.root, file);
  }

  write(file: string, text: string, mode = 0o644): void {
    mkdirSync(dirname(this.path(file)), { recursive: true });
    writeFileSync(this.path(file), text, { mode });
  }

  read(file: string): string {
    return readFileSync(this.path(file), 'utf8');
  }

  /** Runs the test files in `test` with the real vitest and the checkout's reporter. */
  vitest(...args: readonly string[]): FileResult[] {
    const config = `import real from '${ROOT}/vitest.config.ts';
      const { projects, ...shared } = real.test;
      const setupFiles = ['${ROOT}/test/support/violations.ts'];
      const only = { include: ['test/**/*.test.ts'], exclude: ['test/support/**'], setupFiles, pool: 'threads' };
      export default { cacheDir: 'out/cache', test: { ...shared, ...only } };`;
    this.write('vitest.config.mjs', config);
    const env = { TENURE_TEST_REPORT: this.path('out/report') };
    const command = ['node_modules/vitest/vitest.mjs', 'run', '--configLoader', 'native', ...args];
    execaSync(process.execPath, command, { cwd: this.root, env, reject: false });
    const lines = this.read('out/report.results').trim().split('\n');
    return lines.map((line) => JSON.parse(line));
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}

/** A shell command that reports a test file as vitest would. */
export function reports(file: string, more: Partial<FileResult> = {}): string {
  const result = { file, passed: 1, failures: [], skips: [], ...more };
  return `echo '${JSON.stringify(result)}' >> "$TENURE_TEST_REPORT.results"`;
}

export const FAILED = { failures: [{ test: 'a test', message: 'rows are lost' }] };
