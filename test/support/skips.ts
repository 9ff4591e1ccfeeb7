/** Finds the tests that did not run in the files that did, for the summary of CI. */
import { readFileSync, writeFileSync } from 'node:fs';
import { parseAst, type Reporter, type TestCase, type TestModule } from 'vitest/node';

export interface Skip {
  readonly file: string;
  readonly test: string;
  /** Null fails the run. */
  readonly reason: string | null;
}

export class Skips implements Reporter {
  readonly #file: string;

  /** @param file gets a list of `Skip` as JSON, for .ci/results.mjs */
  constructor(file: string) {
    this.#file = file;
  }

  onTestRunEnd(files: readonly TestModule[]): void {
    const skips = files.flatMap((file) => [...skippedIn(file), ...undefinedIn(file)]);
    writeFileSync(this.#file, JSON.stringify(skips));
  }
}

function skippedIn(file: TestModule): Skip[] {
  return [...file.children.allTests()]
    .filter((test) => ['skipped', 'pending'].includes(test.result().state))
    .map((test) => ({
      file: file.relativeModuleId,
      test: test.fullName,
      reason: reasonFor(test) ?? (file.ok() ? null : 'the file has failed'),
    }));
}

function reasonFor(test: TestCase): string | undefined {
  const result = test.result();
  const chosen = test.project.globalConfig.testNamePattern;
  if (chosen && !chosen.test(test.fullName.replaceAll(' > ', ' ')))
    return `only ${chosen} was chosen`;
  return (result.state === 'skipped' && result.note) || test.meta().skipReason || undefined;
}

/** Calls of `it` and `describe` that defined nothing, because of a condition, an empty table or an empty loop. */
function undefinedIn(file: TestModule): Skip[] {
  if (file.errors().length > 0) return [];
  const defined = [...file.children.allSuites(), ...file.children.allTests()].map(
    ({ location }) => location?.line ?? 0,
  );
  const lines = definitionsIn(readFileSync(file.moduleId, 'utf8'))
    .filter(({ first, last }) => !defined.some((line) => line >= first && line <= last))
    .map(({ first }) => first);
  return [...new Set(lines)].map((first) => ({
    file: file.relativeModuleId,
    test: `line ${first}, which defined no test`,
    reason: null,
  }));
}

interface Syntax {
  readonly type?: string;
  readonly name?: string;
  readonly start: number;
  readonly end: number;
  readonly callee?: Syntax;
  readonly object?: Syntax;
  readonly property?: Syntax;
  readonly tag?: Syntax;
  readonly arguments?: readonly Syntax[];
}

const MODIFIERS = /^(each|for|concurrent|sequential|shuffle|fails|skip|skipIf|runIf|todo|only)$/;

function isDefiner(node: Syntax | undefined): boolean {
  if (node === undefined) return false;
  if (node.type === 'Identifier') return /^(it|test|describe|suite)$/.test(node.name ?? '');
  if (node.type === 'MemberExpression')
    return MODIFIERS.test(node.property?.name ?? '') && isDefiner(node.object);
  return isDefiner(node.callee ?? node.tag);
}

/** The lines of each call from `it` or `describe` to the parenthesis before the title. Vitest locates a test there. */
function definitionsIn(source: string): { first: number; last: number }[] {
  const lineOf = (offset: number): number => source.slice(0, offset).split('\n').length;
  const found: { first: number; last: number }[] = [];
  const visit = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return;
    const node = value as Syntax;
    if (node.type === 'CallExpression' && node.callee && isDefiner(node.callee)) {
      found.push({ first: lineOf(node.start), last: lineOf(node.callee.end) });
      visit(node.arguments);
    } else Object.values(node).forEach(visit);
  };
  visit(parseAst(source, { lang: 'ts' }));
  return found;
}
