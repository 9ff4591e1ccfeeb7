/** Exhaustive searches of the Promela models. They need Debian's spin and gcc. */
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 900_000;
const LOST_COMMIT = /assertion violated .*flushed\[leader\]>=acknowledged/;

/** Returns the verifier's report. Optimizing pays only for a search that visits every state. */
async function search(
  definitions: readonly string[],
  optimization = '-O0',
  model = 'takeover.pml',
): Promise<string> {
  const cwd = await mkdtemp(join(tmpdir(), 'tenure-model-'));
  onTestFinished(() => rm(cwd, { recursive: true, force: true }));
  const tool = (...command: string[]): Promise<string> =>
    run(['nice', ...command], { cwd, deadlineMs: DEADLINE_MS });
  await copyFile(join(import.meta.dirname, model), join(cwd, model));
  await tool('spin', ...definitions.map((one) => `-D${one}`), '-a', model);
  await tool('gcc', optimization, '-w', '-DSAFETY', '-DNOREDUCE', '-o', 'pan', 'pan.c');
  return await tool('./pan', '-m500000', '-w23');
}

describe('the model of a takeover', { timeout: DEADLINE_MS }, () => {
  it.each([0, 1])('loses no acknowledged commit with QUORUM_MODE=%i', async (mode) => {
    const report = await search([`QUORUM_MODE=${mode}`], '-O1');
    expect(report).toContain('errors: 0');
    expect(report).not.toMatch(/Search not completed|depth too small|out of memory/);
  });

  it.each([0, 1])('reaches a takeover after a commit with QUORUM_MODE=%i', async (mode) => {
    const report = await search([`QUORUM_MODE=${mode}`, 'FIXED_SYNC', 'FIND_TAKEOVER']);
    expect(report).toMatch(/assertion violated .*acknowledged<1/);
  });

  it('reaches a takeover by a standby that had to fast-forward', async () => {
    const report = await search(['QUORUM_MODE=1', 'FIXED_SYNC', 'FIND_FAST_FORWARD']);
    expect(report).toMatch(/assertion violated .*confirmed\[leader\]>=acknowledged/);
  });

  it.each([
    'NO_CUT',
    'CUT_NOT_ON_DISK',
    'NO_INTENT',
    'NO_HOLD',
    'LOW_LSN',
    'NO_VOTE_COMPARE',
    'NO_SYNC_COMPARE',
    'TOO_FEW_VOTES',
    'OUTSIDER_COUNTS',
    'FORWARD_FROM_A',
    'EARLY_ACQUIRE',
  ])('loses a commit with the bug %s', async (bug) => {
    const changesSync = ['NO_SYNC_COMPARE', 'OUTSIDER_COUNTS'].includes(bug);
    const setup = changesSync ? ['QUORUM_MODE=0'] : ['QUORUM_MODE=1', 'FIXED_SYNC'];
    expect(await search([...setup, `BUG=${bug}`])).toMatch(LOST_COMMIT);
  });
});

describe('the model of failed promotions', { timeout: DEADLINE_MS }, () => {
  const searchFor = (...definitions: string[]) =>
    search(definitions, '-O0', 'failed-promotion.pml');

  it('loses no acknowledged commit', async () => {
    const report = await searchFor();
    expect(report).toContain('errors: 0');
    expect(report).not.toMatch(/Search not completed|depth too small|out of memory/);
  });

  it('elects the former primary again only if a winner keeps the members of /sync', async () => {
    expect(await searchFor('FIND_RETURN')).toMatch(/assertion violated .*outsider/);
    expect(await searchFor('FIND_RETURN', 'BUG=FORGET_MEMBERS')).toContain('errors: 0');
  });

  it.each(['NO_NAMES', 'NO_VOTES'])('loses a commit with the bug %s', async (bug) => {
    expect(await searchFor(`BUG=${bug}`)).toMatch(/assertion violated .*&acknowledged/);
  });
});
