/** Commands for the tests of two sites to type: those of the guide, and those that `doctor` prints. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { match } from '../../e2e/containers/transcript.ts';
import { CHECKOUT, waitFor } from '../../support/lab/index.ts';
import type { TestMachine } from '../site.ts';

const GUIDE = readFileSync(join(CHECKOUT, 'docs/guide/second-site.md'), 'utf8');
/** The lab's machines have another user, other ports and other paths, and either one may lead shop. */
const OF_THE_LAB = /postgres(?=@)|5432|\/etc\/tenure|db1(?= of the source)/g;
const DOCTOR_MS = 120_000;

/** The first command after `heading` that begins with `name`, and a check of the output that stands below it. */
export function fromGuide(name: string, heading = 'A second site') {
  expect(GUIDE).toContain(`# ${heading}\n`);
  const [, words = '', lines = ''] =
    new RegExp(
      `^\\w+\\$ (?:echo \\S+ \\| )?sudo tenurectl (${name}.*)\\n((?:(?!\\w+\\$ |\`).*\\n)*)`,
      'm',
    ).exec(GUIDE.slice(GUIDE.indexOf(`# ${heading}\n`))) ?? [];
  expect(words).toContain(name);
  const check = (text: string): string => {
    for (const line of lines.split('\n').filter(Boolean)) {
      const wanted = line.trim().replace(/\s+/g, ' ').replace(OF_THE_LAB, '…');
      const step = { machine: '', command: words, output: ['…', wanted, '…'] };
      expect(match(step, text), `${line}\nis not in:\n${text}`).toBeDefined();
    }
    return text;
  };
  return { words: words.split(' '), check };
}

/** On a busy host `doctor` may leave the check out, and an empty list would then prove nothing. */
export const siteFindings = (machine: TestMachine) =>
  waitFor('doctor to check the sites', DOCTOR_MS, async (seen) => {
    const { findings, unchecked } = await machine.doctor();
    seen(JSON.stringify(unchecked));
    const isChecked = !unchecked.some(({ checks }) => checks.includes('sites'));
    return isChecked && findings.filter(({ id }) => id.startsWith('sites.'));
  });

/** The words of each command in the remedy of the site's finding, without the program's name. */
export async function remediesAt(machine: TestMachine): Promise<string[][]> {
  const [finding] = await siteFindings(machine);
  return (
    finding?.remedy.flatMap(({ command }) => (command ? [command.split(' ').slice(1)] : [])) ?? []
  );
}
