/** Finds the tests that did not run in a file that did. */
import { readFileSync } from 'node:fs';
import { parseAst, type TestCase, type TestModule } from 'vitest/node';

export interface Skip {
  /** The test's position in its file, such as `2_0`. Its name may differ between jobs, since some contain a version. */
  readonly at: string;
  readonly reason: string;
}

/** @returns the skips that have a declared reason, and the names of the others */
export function skipsIn(file: TestModule): { declared: Skip[]; undeclared: string[] } {
  const declared: Skip[] = [];
  const undeclared = undefinedIn(file);
  for (const test of file.children.allTests()) {
    if (!['skipped', 'pending'].includes(test.result().state)) continue;
    const reason = reasonFor(test);
    if (reason === undefined) undeclared.push(test.fullName);
    else declared.push({ at: test.id.slice(file.id.length + 1), reason });
  }
  return { declared, undeclared };
}

function reasonFor(test: TestCase): string | undefined {
  const result = test.result();
  const chosen = test.project.globalConfig.testNamePattern;
  if (chosen && !chosen.test(test.fullName.replaceAll(' > ', ' '))) return 'not chosen';
  const reason = (result.state === 'skipped' && result.note) || test.meta().skipReason;
  return reason ? `${test.name} (${reason})` : undefined;
}

/** Calls of `it` and `describe` that defined nothing, because of a condition, an empty table or an empty loop. */
function undefinedIn(file: TestModule): string[] {
  if (file.errors().length > 0) return [];
  const defined = [...file.children.allSuites(), ...file.children.allTests()].map(
    ({ location }) => location?.line ?? 0,
  );
  const lines = definitionsIn(readFileSync(file.moduleId, 'utf8'))
    .filter(({ first, last }) => !defined.some((line) => line >= first && line <= last))
    .map(({ first }) => first);
  return [...new Set(lines)].map((first) => `line ${first}, which defined no test`);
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
