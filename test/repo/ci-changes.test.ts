/** Which files count as changed for CI. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { changesIn } from '../../scripts/ci/changes.ts';
import { ScratchRepository } from './scratch-repository.ts';

let repository: ScratchRepository;
const changed = (base?: string) => changesIn(repository.root, base)?.files.toSorted();

beforeEach(() => {
  repository = new ScratchRepository();
  repository.commit(0, 'old/a', 'old/b', 'old/c', '.gitignore');
});
afterEach(() => repository.remove());

it('counts the four hours before the newest commit, however many commits they have', () => {
  repository.commit(95.9, 'before');
  repository.commit(96, 'within');
  repository.pad(30, 100);
  expect(changed()).toEqual(['within']);
});

it('counts at least 20 commits, however old they are', () => {
  repository.commit(1, 'before');
  repository.commit(2, 'within');
  repository.pad(18, 3);
  repository.commit(100, 'fix');
  expect(changed()).toEqual(['fix', 'within']);
});

it('does not stop at a commit with a wrong time', () => {
  repository.commit(99, 'within');
  repository.pad(21, 1);
  repository.pad(1, 100);
  expect(changed()).toEqual(['within']);
});

it('counts old work that was merged lately', () => {
  repository.git('checkout', '-b', 'side');
  repository.commit(1, 'merged');
  repository.git('checkout', '-');
  repository.pad(20, 2);
  repository.pad(1, 100);
  repository.git('merge', 'side', '-m', 'Merge');
  expect(changed()).toEqual(['merged']);
});

it('counts uncommitted changes, new files, deletions and both names of a moved file', () => {
  repository.pad(20, 100);
  expect(changed()).toEqual([]);
  repository.write('old/a', 'edited');
  repository.write('new/ä b', '');
  repository.write('.git/info/exclude', 'ignored');
  repository.write('ignored', '');
  repository.git('mv', 'old/b', 'moved');
  rmSync(join(repository.root, 'old/c'));
  expect(changed()).toEqual(['moved', 'new/ä b', 'old/a', 'old/b', 'old/c']);
});

it('does not know the changes in a clone that is shallower than the range', () => {
  repository.pad(21, 100);
  const changesAt = (depth: number) => {
    repository.git('clone', `--depth=${depth}`, `file://${repository.root}`, `clone-${depth}`);
    return changesIn(join(repository.root, `clone-${depth}`));
  };
  expect([changesAt(1), changesAt(21), changesAt(22)?.files]).toEqual([null, null, []]);
});

it('does not know them without a repository of its own', () => {
  repository.pad(20, 100);
  expect(changesIn(join(repository.root, 'old'))).toBeNull();
});

it('takes a given base, and refuses an unknown one', () => {
  repository.commit(1, 'before');
  repository.commit(1, 'after');
  expect(changed('HEAD~1')).toEqual(['after']);
  expect(() => changed('--all')).toThrow('TENURE_CI_BASE: found "--all"');
});
