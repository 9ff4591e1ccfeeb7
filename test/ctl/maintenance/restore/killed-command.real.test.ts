/** A restore in place, its rollback and its finish, whose command is killed at each step that it announces. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type Cluster, guarantee, Lab } from '../../../support/lab/index.ts';
import { Ctl, DEADLINE_MS, until, watchPrimaries } from '../site.ts';
import {
  expectLinks,
  expectMarks,
  expectNoLeftovers,
  mark,
  RESTORE,
  startWithLinks,
} from './site.ts';

/** Without the progress, which follows a colon. */
const STEP = /^(?!Waiting|Continuing)[A-Z][a-z]+ing [^:\n]*/gm;

describe('a restore in place whose command is killed at each step', { timeout: 600_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let watching = true;
  let together: string[] = [];

  /** Runs the command again after each kill, until it succeeds. @returns the steps at which it was killed */
  async function killAtEachStep(...args: string[]): Promise<string[]> {
    const killed: string[] = [];
    for (;;) {
      const command = await Ctl.start(lab, cluster.node('n1'), [...RESTORE, ...args, '--force']);
      const newStep = () => command.output.match(STEP)?.find((one) => !killed.includes(one));
      await until(
        'a new step',
        (seen) => {
          seen(command.output);
          return newStep() !== undefined || !command.process.isAlive();
        },
        5,
      );
      const step = newStep();
      if (step !== undefined) await command.process.end('SIGKILL', DEADLINE_MS);
      const { code, output } = await command.ended();
      if (code === 0) return killed;
      expect(code, output).toBeNull();
      killed.push(String(step));
    }
  }

  beforeAll(async () => {
    lab = Lab.open();
    cluster = await startWithLinks(lab, {});
    void watchPrimaries(cluster.nodes, () => watching).then((names) => {
      together = names;
    });
  }, 600_000);
  afterEach(() => guarantee('two writers', () => expect(together).toEqual([])));
  afterAll(async () => {
    watching = false;
    await lab.close();
  });

  it('restores the data of the target, also on a member that was off', async () => {
    const time = await mark(cluster, 'a');
    await mark(cluster, 'b');
    const n3 = cluster.node('n3');
    await n3.stop(DEADLINE_MS);
    expect(await killAtEachStep('--time', time)).toEqual(
      expect.arrayContaining([
        'Requesting the restore',
        'Restoring on n2',
        'Requesting the switch',
      ]),
    );
    await n3.start();
    await cluster.healthy(DEADLINE_MS);
    await expectMarks(cluster.nodes, ['a']);
  });

  it('rolls back to every commit from before the restore', async () => {
    await mark(cluster, 'c');
    expect(await killAtEachStep('--rollback')).toContain('Requesting the switch');
    await cluster.healthy(DEADLINE_MS);
    await expectMarks(cluster.nodes, ['a', 'b']);
  });

  it('finishes, and deletes only the abandoned data', async () => {
    expect(await killAtEachStep('--finish')).toContain('Requesting the finish');
    await expectNoLeftovers(cluster);
    await expectMarks(cluster.nodes, ['a', 'b']);
    await expectLinks(cluster, cluster.nodes);
  });
});
