/** A restore in place and its rollback, in which each member dies after every step on its disk (die-at-renames.ts). */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { journalSchema } from '../../../../src/restore/journal.ts';
import { type Cluster, guarantee, Lab } from '../../../support/lab/index.ts';
import { Ctl, DEADLINE_MS, until, watchPrimaries } from '../site.ts';
import { succeeds } from '../upgrade/site.ts';
import {
  expectLinks,
  expectMarks,
  expectNoLeftovers,
  mark,
  RESTORE,
  startWithLinks,
} from './site.ts';

const MOST_RUNS = 10;

describe('a restore in place whose members die at each step', { timeout: 600_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let kills: string;
  let watching = true;
  let together: string[] = [];

  /** Starts each dead member again, until the command has ended. */
  async function supervise(command: Ctl): ReturnType<Ctl['ended']> {
    for (;;) {
      const dead = () => cluster.nodes.filter((node) => !node.isRunning());
      await until(
        'a death, or the end of the command',
        (seen) => {
          seen(`${command.output}\n${readFileSync(kills, 'utf8')}`);
          return dead().length > 0 || !command.process.isAlive();
        },
        10,
      );
      if (dead().length === 0) return await command.ended();
      for (const node of dead()) {
        await node.killEverything();
        await node.start();
      }
    }
  }

  /** The daemons withdraw a confirmation while its source is away, and the operator then repeats the command. */
  async function runWithDeaths(...args: string[]): Promise<void> {
    writeFileSync(kills, '');
    for (let run = 1; ; run++) {
      const command = await Ctl.start(lab, cluster.node('n1'), [...RESTORE, ...args, '--force']);
      const { code, output } = await supervise(command);
      if (code === 0) break;
      expect(output).toContain('To try again, run');
      expect(run, output).toBeLessThan(MOST_RUNS);
    }
    const steps = readFileSync(kills, 'utf8');
    for (const step of journalSchema.shape.step.options)
      expect(steps).toContain(`"step":"${step}"`);
    for (const { dataDir } of cluster.nodes)
      expect(steps).toContain(`-> ${dataDir}.restore/before-`);
    await cluster.healthy(DEADLINE_MS);
    await expectLinks(cluster, cluster.nodes);
  }

  beforeAll(async () => {
    lab = Lab.open();
    kills = join(lab.folder, 'kills');
    const hook = new URL('die-at-renames.ts', import.meta.url);
    const env = { NODE_OPTIONS: `--import=${hook}`, TENURE_LAB_KILLS: kills };
    cluster = await startWithLinks(lab, { nodes: 2, env });
    void watchPrimaries(cluster.nodes, () => watching).then((names) => {
      together = names;
    });
  }, 600_000);
  afterEach(() => guarantee('two writers', () => expect(together).toEqual([])));
  afterAll(async () => {
    watching = false;
    await lab.close();
  });

  it('restores the data of the target', async () => {
    const time = await mark(cluster, 'a');
    await mark(cluster, 'b');
    await runWithDeaths('--time', time);
    await expectMarks(cluster.nodes, ['a']);
  });

  it('rolls back to every commit from before the restore', async () => {
    await mark(cluster, 'c');
    await runWithDeaths('--rollback');
    await expectMarks(cluster.nodes, ['a', 'b']);
  });

  it('leaves no directory behind after the finish', async () => {
    await succeeds(lab, cluster.node('n1'), ...RESTORE, '--finish', '--force');
    await expectNoLeftovers(cluster);
  });
});
