/** The journeys on systemd machines type the manual by heading. This test finds a section that they leave out. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { stepsUnder } from './transcript.ts';

/**
 * These do not apply to the tutorial's cluster. The first needs a mounted data directory. The others are typed by
 * second-repository.real.test.ts, discarded.real.test.ts and delayed-standby.real.test.ts.
 */
const OTHER_CLUSTERS = [
  'If the data directory cannot be renamed',
  'A second repository',
  'Without backups',
  'Stop a delayed standby',
];

const read = (file: string) => readFileSync(join(import.meta.dirname, file), 'utf8');
const tests = globSync(['journey/*.ts', 'sites/*.ts', 'sites.*.ts'], {
  cwd: import.meta.dirname,
}).map(read);
const RUNBOOKS = globSync('incidents/*.md', {
  cwd: join(import.meta.dirname, '../../../docs'),
}).map((file) => file.replace(/\.md$/, ''));
const quotes = (test: string, text: string) =>
  test.includes(`'${text}'`) || test.includes(`"${text}"`);

it.each([
  'operations',
  'settings',
  'stopping',
  'certificates',
  'backups',
  'recovery/back-in-time',
  'recovery/tables',
  'recovery/new-cluster',
  'recovery/from-a-survivor',
  'new-addresses',
  'member-faults',
  'recovery/without-tenure',
  'security',
  'monitoring',
  'troubleshooting',
  'doctor',
  'second-site',
  'recovery/discarded-commits',
  ...RUNBOOKS,
])('every block of commands in %s.md is typed', (name) => {
  const page = read(`../../../docs/${name.includes('/') ? name : `guide/${name}`}.md`);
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
