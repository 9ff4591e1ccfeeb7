/**
 * A restore in place whose command and machines die, on two members with a tablespace and a linked pg_wal. Each test
 * continues where the previous one ended.
 */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { RestoreRecord } from '../../../../src/core/model/restore.ts';
import { type Cluster, guarantee, Lab, type Node } from '../../../support/lab/index.ts';
import { Ctl, DEADLINE_MS, until, watchPrimaries } from '../site.ts';
import { succeeds } from '../upgrade/site.ts';
import {
  backUp,
  expectLinks,
  expectMarks,
  expectNoLeftovers,
  foldersOf,
  mark,
  primaryOf,
  RESTORE,
  recordOf,
  startWithLinks,
} from './site.ts';

describe('an interrupted restore in place', { timeout: 600_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let n1: Node;
  let n2: Node;
  let target: string[];
  let watching = true;
  let together: string[] = [];

  const ctl = (...args: string[]) => succeeds(lab, n1, ...RESTORE, ...args, '--force');

  /** Runs the command, and kills it together with all processes of the node. */
  async function cutPower(node: Node, args: string[], when: (record: RestoreRecord) => unknown) {
    const command = await Ctl.start(lab, n1, [...RESTORE, ...args, '--force']);
    await until(
      'the step',
      async () => !command.process.isAlive() || Boolean(when(await recordOf(cluster))),
      10,
    );
    expect(command.process.isAlive(), command.output).toBe(true);
    await Promise.all([node.killEverything(), command.process.end('SIGKILL', DEADLINE_MS)]);
  }

  beforeAll(async () => {
    lab = Lab.open();
    cluster = await startWithLinks(lab, { nodes: 2 });
    [n1, n2] = [cluster.node('n1'), cluster.node('n2')];
    target = ['--time', await mark(cluster, 'a')];
    await mark(cluster, 'b');
    void watchPrimaries(cluster.nodes, () => watching).then((names) => {
      together = names;
    });
  }, 600_000);
  afterEach(() => guarantee('two writers', () => expect(together).toEqual([])));
  afterAll(async () => {
    watching = false;
    await lab.close();
  });

  it('continues after the source dies during the copy, and during the preview', async () => {
    await cutPower(n2, target, () => foldersOf(n2).length > 0);
    await n2.start();
    expect(await ctl(...target, '--preview')).toContain('Continuing the restore');
    await n2.killEverything();
    await n2.start();
    await cluster.healthy(DEADLINE_MS);
    await expectMarks(cluster.nodes, ['a', 'b']);
  });

  it('withdraws the confirmation if the source dies before the switch', async () => {
    await cutPower(n2, target, ({ request }) => request?.phase === 'confirmed');
    await until(
      'the withdrawal',
      async () => (await recordOf(cluster)).request?.phase === 'preview',
    );
    await mark(cluster, 'c');
    await n2.start();
    await cluster.healthy(DEADLINE_MS);
    await expectMarks(cluster.nodes, ['a', 'b', 'c']);
  });

  it('rolls back without a loss if the source dies at the switch', async () => {
    await cutPower(n2, target, ({ last }) => last);
    await until('the keeper to wait', async () =>
      (await n1.rest('/patroni')).text.includes('waiting for the primary'),
    );
    await cutPower(n1, ['--rollback'], ({ request }) => request);
    await n1.start();
    await ctl('--rollback');
    await expectMarks([n1], ['a', 'b', 'c']);
    await expectLinks(cluster, [n1]);
  });

  it('clones a member that returns after the finish', async () => {
    expect(await ctl('--finish')).toContain('n2 is absent');
    await n2.start();
    await cluster.healthy(DEADLINE_MS);
    await expectMarks(cluster.nodes, ['a', 'b', 'c']);
    await expectNoLeftovers(cluster);
  });

  it('completes in strict mode if the primary dies at the switch, and the source after it', async () => {
    await n1.rest('/config', {
      method: 'PATCH',
      body: { synchronous_mode_strict: true },
      deadlineMs: 20_000,
    });
    await cutPower(n1, target, ({ last }) => last?.point);
    await n2.killEverything();
    await n2.start();
    expect(await primaryOf(cluster)).toBe(n2);
    const [setting] = await n2.query('SHOW synchronous_standby_names');
    expect(setting?.synchronous_standby_names).not.toBe('');
    await n1.start();
    await cluster.healthy(DEADLINE_MS);
    await ctl(...target);
    await expectMarks(cluster.nodes, ['a']);
    await expectLinks(cluster, cluster.nodes);
    await ctl('--finish');
  });

  it('restores and rolls back a single member', async () => {
    await n2.rest('/config', {
      method: 'PATCH',
      body: { synchronous_mode: false },
      deadlineMs: 20_000,
    });
    await n1.stop(DEADLINE_MS);
    await backUp(lab, n2);
    const time = await mark(cluster, 'd');
    await mark(cluster, 'e');
    await ctl('--time', time);
    await expectMarks([n2], ['a', 'd']);
    await ctl('--rollback');
    await expectMarks([n2], ['a', 'd', 'e']);
    await expectLinks(cluster, [n2]);
  });
});
