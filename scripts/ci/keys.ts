/** A job's key: a hash of the whole product, and of the test files, fixtures and pages that the job uses. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, matchesGlob } from 'node:path';
import type { Job } from './jobs.ts';

/** The files in the root are the lockfile, the Dockerfile and the like. */
const isProduct = (file: string): boolean =>
  /^(src|bin|deploy|scripts)\//.test(file) || !/\/|\.md$/.test(file);

const QUOTED = /(?<=['"`])[\w./-]+(?=['"`])/g;

function hashOf(lines: readonly (string | Buffer)[]): string {
  const hash = createHash('sha256');
  for (const line of lines) hash.update(line).update('\0');
  return hash.digest('hex').slice(0, 16);
}

/** Reads the work tree once. Files that git ignores do not count, so a fresh clone has the same keys. */
export function keysIn(root: string): (job: Job) => string {
  const git = ['-c', `safe.directory=${root}`, 'ls-files', '-coz', '--exclude-standard'];
  const listed = execFileSync('git', git, { cwd: root, encoding: 'utf8' }).split('\0');
  const all = listed.filter((file) => file && existsSync(join(root, file))).sort();
  const contents = new Map(all.map((file) => [file, readFileSync(join(root, file))]));
  const textOf = (file: string): string => (file.endsWith('.ts') ? String(contents.get(file)) : '');
  const describe = (file: string): (string | Buffer)[] => [
    `${file} ${statSync(join(root, file)).mode & 0o100}`,
    contents.get(file) ?? '',
  ];
  const product = hashOf(all.filter(isProduct).flatMap(describe));
  const fixtures = all.filter((file) => file.startsWith('test/') && !file.endsWith('.ts'));

  /** Any quoted path counts, so this finds programs that a test starts and pages that it reads, besides its imports. */
  function usedBy(file: string): string[] {
    const folder = dirname(file);
    const paths = (textOf(file).match(QUOTED) ?? []).flatMap((word) =>
      // A list of test files does not run them.
      /^test\/.*\.test\.ts$/.test(word) ? [] : [word, join(folder, word)],
    );
    return [
      ...paths.filter((path) => contents.has(path) && !/^(src|\.ci)\//.test(path)),
      ...fixtures.filter((fixture) => fixture.startsWith(`${folder}/`)),
    ];
  }

  return ({ files, inputs = [] }) => {
    const named = inputs.flatMap((glob) => all.filter((file) => matchesGlob(file, glob)));
    const used = new Set(['vitest.config.ts', ...files, ...named]);
    for (const file of used) for (const other of usedBy(file)) used.add(other);
    // The journeys name their pages without the folder and the extension.
    const text = [...used].map(textOf).join('\n');
    if (/docs\/guide\/\$\{/.test(text))
      for (const word of text.match(QUOTED) ?? []) used.add(`docs/guide/${word}.md`);
    const own = [...used].filter((file) => contents.has(file)).sort();
    return hashOf([product, ...own.flatMap(describe)]);
  };
}
