/** The real times of the slow tests, which `.ci/run --record` keeps in scripts/ci/record.json. */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { BaseSequencer, type Reporter, type TestModule, type TestSpecification } from 'vitest/node';
import { ROOT } from './files.ts';

const seconds: Readonly<Record<string, number>> = JSON.parse(
  readFileSync(join(ROOT, 'scripts/ci/record.json'), 'utf8'),
).seconds;

/** Begins with the longest files, so that none of them is left alone at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A file without a record takes roughly a second for each 200 bytes.
    const weight = ({ moduleId }: TestSpecification): number =>
      seconds[relative(ROOT, moduleId)] ?? statSync(moduleId).size / 200;
    // A worker keeps its modules only while the files are of one project.
    const isShared = ({ project }: TestSpecification): number => Number(!project.config.isolate);
    return files.toSorted(
      (one, other) => isShared(other) - isShared(one) || weight(other) - weight(one),
    );
  }
}

export class Times implements Reporter {
  readonly #file: string;

  /** @param file gets the seconds of each test file that passed, with its hooks, as JSON */
  constructor(file: string) {
    this.#file = file;
  }

  onTestRunEnd(files: readonly TestModule[]): void {
    const times = files
      .filter((file) => file.state() === 'passed')
      .map((file) => [file.relativeModuleId, Math.ceil(file.diagnostic().duration / 1000)]);
    writeFileSync(this.#file, JSON.stringify(Object.fromEntries(times)));
  }
}
