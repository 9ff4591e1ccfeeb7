/** A job's key: a hash of the whole product, and of the test files, fixtures and pages that the job uses. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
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

function once<T>(compute: (file: string) => T): (file: string) => T {
  const known = new Map<string, T>();
  return (file) => known.get(file) ?? (known.set(file, compute(file)).get(file) as T);
}

/** Reads each file once. Files that git ignores do not count, so a fresh clone has the same keys. */
export function keysIn(root: string): (job: Job) => string {
  const git = ['-c', `safe.directory=${root}`, 'ls-files', '-coz', '--exclude-standard'];
  const listed = execFileSync('git', git, { cwd: root, encoding: 'utf8' }).split('\0');
  const all = listed.filter((file) => file && existsSync(join(root, file))).sort();
  const fixtures = all.filter((file) => file.startsWith('test/') && !file.endsWith('.ts'));
  const exists = new Set(all);
  const digestOf = once((file) => {
    const executable = statSync(join(root, file)).mode & 0o100;
    return hashOf([`${file} ${executable}`, readFileSync(join(root, file))]);
  });
  const textOf = once((file) =>
    file.endsWith('.ts') ? readFileSync(join(root, file), 'utf8') : '',
  );
  const wordsOf = once((file) => textOf(file).match(QUOTED) ?? []);
  const product = hashOf(all.filter(isProduct).map(digestOf));

  /** Any quoted path counts, so this finds programs that a test starts and pages that it reads, besides its imports. */
  const usedBy = once((file) => {
    const folder = dirname(file);
    // A list of test files does not run them.
    const words = wordsOf(file).filter((word) => !/^test\/.*\.test\.ts$/.test(word));
    const paths = words.flatMap((word) => [word, join(folder, word)]);
    return [
      ...paths.filter((path) => exists.has(path) && !/^(src|\.ci)\//.test(path)),
      ...fixtures.filter((fixture) => fixture.startsWith(`${folder}/`)),
    ];
  });

  return ({ files, inputs = [] }) => {
    const named = globSync([...inputs], { cwd: root });
    const used = new Set(['vitest.config.ts', ...files, ...named].filter((one) => exists.has(one)));
    for (const file of used) for (const other of usedBy(file)) used.add(other);
    // The journeys name their pages without the extension, and a guide also without its folder.
    if ([...used].some((file) => /docs\/(guide\/)?\$\{/.test(textOf(file))))
      for (const word of [...used].flatMap(wordsOf))
        used.add(`docs/guide/${word}.md`).add(`docs/${word}.md`);
    const own = [...used].filter((file) => exists.has(file)).sort();
    return hashOf([product, ...own.map(digestOf)]);
  };
}
