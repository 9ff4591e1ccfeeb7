/** Steps for a cluster in the mode of the sample configuration. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'vitest';
import { CHECKOUT, type Cluster, guarantee, type Node, waitFor } from '../../support/lab/index.ts';
import { SHIPPED_TAKEOVER } from '../../support/lab/sample.ts';

export const DEADLINE_MS = 60_000;
/** The ttl outlasts a test file, so no case passes by waiting for a lease. */
export const SAMPLE_MODE = {
  ttl: 600,
  retry_timeout: 10,
  synchronous_mode: 'quorum',
  tenure: SHIPPED_TAKEOVER,
};

/** Waits until both standbys are in `/sync` and stream. */
export async function settled(
  cluster: Cluster,
): Promise<{ primary: Node; first: Node; second: Node }> {
  const primary = await cluster.healthy(DEADLINE_MS);
  const [first = primary, second = primary] = cluster.others(primary.name);
  await guarantee('no recovery', () =>
    waitFor('two quorum standbys', DEADLINE_MS, async () => {
      const answers = await Promise.all([first, second].map((one) => one.rest('/quorum')));
      return answers.every(({ status }) => status === 200);
    }),
  );
  return { primary, first, second };
}

export async function switchOver(leader: Node, candidate: Node): Promise<void> {
  const body = { leader: leader.name, candidate: candidate.name };
  const answer = await leader.rest('/switchover', {
    method: 'POST',
    body,
    deadlineMs: DEADLINE_MS,
  });
  expect(answer.status, answer.text).toBe(200);
}

/** Repeats a command of tenurectl until its output matches, whatever its exit code and line breaks. */
export async function expectOutput(node: Node, command: string, pattern: RegExp): Promise<void> {
  const args = ['-c', node.configFile, ...command.split(' ')];
  const output = (): Promise<string> =>
    new Promise((resolve) =>
      execFile(join(CHECKOUT, 'bin', 'tenurectl'), args, (_error, stdout, stderr) =>
        resolve((stdout + stderr).replace(/\s+/g, ' ')),
      ),
    );
  await expect.poll(output, { timeout: DEADLINE_MS, interval: 1000 }).toMatch(pattern);
}
