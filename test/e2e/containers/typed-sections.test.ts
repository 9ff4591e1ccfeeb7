/** The journey on systemd machines types the manual by heading. This test finds a section that it leaves out. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { stepsUnder } from './transcript.ts';

/**
 * These do not apply to the tutorial's cluster: they need a mounted data directory, an external etcd, or a second shared
 * mount. second-repository.real.test.ts runs the last one's command.
 */
const OTHER_CLUSTERS = [
  'If the data directory cannot be renamed',
  'Replacing your own etcd',
  'A second repository',
];

const read = (file: string) => readFileSync(join(import.meta.dirname, file), 'utf8');
const tests = globSync('journey/*.ts', { cwd: import.meta.dirname }).map(read);
const quotes = (test: string, text: string) =>
  test.includes(`'${text}'`) || test.includes(`"${text}"`);

it.each([
  'operations',
  'backups',
  'restoring',
  'security',
  'monitoring',
  'troubleshooting',
  'doctor',
])('every block of commands in %s.md is typed', (name) => {
  const page = read(`../../../docs/guide/${name}.md`);
  const headingsWith = (block: RegExp) =>
    page
      .split(/^#{2,} /m)
      .filter((section) => block.test(section))
      .map((section) => section.slice(0, section.indexOf('\n')))
      .filter((heading) => !OTHER_CLUSTERS.includes(heading));
  // stepsUnder() reads neither of these.
  expect(headingsWith(/```(ba)?sh| ```console/)).toEqual([]);
  const headings = headingsWith(/```console/);
  expect(headings.flatMap((heading) => stepsUnder(page, heading))).not.toEqual([]);
  const own = tests.filter((test) => quotes(test, name));
  expect(headings.filter((heading) => !own.some((test) => quotes(test, heading)))).toEqual([]);
});
