/** What a run of vitest tells .ci/run and the ledger: one line of JSON for each test file. */
import { appendFileSync } from 'node:fs';
import type { Reporter, TestModule } from 'vitest/node';
import { type Failure, isViolation, mayRetry } from './retries.ts';
import { type Skip, skipsIn } from './skips.ts';

export interface FileResult {
  readonly file: string;
  readonly passed: number;
  readonly failures: readonly { readonly test: string; readonly message: string }[];
  /** Only those with a declared reason. Any other skip is a failure. */
  readonly skips: readonly Skip[];
  /** A failure is a safety violation. */
  readonly violation: boolean;
  /** .ci/run may give the file a second try. */
  readonly harmless: boolean;
}

export function failedResult(file: string, cause: string, message = ''): FileResult {
  const failures = [{ test: `${file}: ${cause}`, message }];
  return { file, passed: 0, failures, skips: [], violation: false, harmless: false };
}

const firstLines = ({ message }: Failure): string =>
  String(message).split('\n').slice(0, 6).join('\n').replaceAll(/^/gm, '    ');

export class Results implements Reporter {
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  /** @param errors belong to no test */
  onTestRunEnd(files: readonly TestModule[], errors: readonly Failure[]): void {
    const results = [
      ...files.map((file) => this.#resultOf(file)),
      ...errors.map((error) => ({
        ...failedResult('vitest', 'an error outside of any test', firstLines(error)),
        violation: isViolation(error),
      })),
    ];
    appendFileSync(this.#file, results.map((result) => `${JSON.stringify(result)}\n`).join(''));
  }

  #resultOf(module: TestModule): FileResult {
    const file = module.relativeModuleId;
    const tests = [...module.children.allTests()];
    const skips = skipsIn(module);
    // Hooks fail their suite or their file, and no test.
    const failed: { name: string; errors: readonly Failure[] }[] = [
      { name: 'the file', errors: module.errors() },
      ...[...module.children.allSuites()].map((one) => ({
        name: one.fullName,
        errors: one.errors(),
      })),
      ...tests.map((one) => ({ name: one.fullName, errors: one.result().errors ?? [] })),
    ].filter(({ errors }) => errors.length > 0);
    const errors = failed.flatMap((one) => one.errors);
    const failures = failed.map(({ name, errors }) => ({
      test: `${file}: ${name}`,
      message: errors.slice(0, 1).map(firstLines).join(),
    }));
    // A failure skips the tests behind it.
    if (failures.length === 0)
      for (const test of skips.undeclared)
        failures.push({ test: `${file}: skipped without a declared reason: ${test}`, message: '' });
    return {
      file,
      passed: tests.filter((test) => test.result().state === 'passed').length,
      failures,
      skips: skips.declared,
      violation: errors.some(isViolation),
      harmless: mayRetry(file, errors),
    };
  }
}
