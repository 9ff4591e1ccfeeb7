/** Orders the test files by their times in the ledger. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { relative } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { LEDGER, ROOT } from './files.ts';

const ledger: Readonly<Record<string, { readonly seconds: number }>> = existsSync(LEDGER)
  ? JSON.parse(readFileSync(LEDGER, 'utf8'))
  : {};

/** Begins with the longest files, so that none of them is left alone at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A file without a record takes roughly a second for each 200 bytes.
    const weight = ({ moduleId }: TestSpecification): number =>
      ledger[relative(ROOT, moduleId)]?.seconds ?? statSync(moduleId).size / 200;
    // A worker keeps its modules only while the files are of one project.
    const isShared = ({ project }: TestSpecification): number => Number(!project.config.isolate);
    return files.toSorted(
      (one, other) => isShared(other) - isShared(one) || weight(other) - weight(one),
    );
  }
}
