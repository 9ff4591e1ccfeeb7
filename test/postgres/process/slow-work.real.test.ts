/** Checkpoints, promotions and stops of a real server are judged by their progress (rule S11). */

import { spawn } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { binDir } from '../../support/lab/binaries.ts';
import {
  granted,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  until,
} from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('a promotion waits for a restore_command that delivers slowly', async () => {
  const a = await primary(lab, 'a');
  const b = await lab.node('b');
  const source = `${lab.folder}/%f`;
  const piece = `dd if=${source} bs=1M skip=$i count=1 status=none`;
  const command = `test -e ${source} && for i in $(seq 0 15); do ${piece}; sleep 0.4; done > %p`;
  await b.postgres.configure(settings({ recoveryConf: { restore_command: command } }));
  await b.postgres.clone(a.upstream, noProgress, never);
  await b.postgres.start('standby', null, 20_000, noProgress, never);
  await lab.ask(a, 'CREATE TABLE kept AS SELECT 1 AS x');
  const [row] = await lab.ask(a, 'SELECT pg_walfile_name(pg_switch_wal()) AS name');
  const name = String(row?.name);
  symlinkSync(join(a.dataDir, 'pg_wal', name), join(lab.folder, name));
  expect(await b.postgres.promote(null, 4000, granted)).toBe(2);
  expect(await lab.ask(b, 'SELECT x FROM kept')).toEqual([{ x: 1 }]);
});

test('a frozen checkpointer stalls a checkpoint, and a stop ends at its limit', async () => {
  const node = await primary(lab, 'c');
  const [row] = await lab.ask(
    node,
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'",
  );
  process.kill(Number(row?.pid), 'SIGSTOP');
  await expect(node.postgres.checkpoint(1000)).rejects.toThrow('made no progress for 1 s');
  const stop = node.postgres.stop('fast', {
    becomeStandby: false,
    timeoutMs: 60_000,
    limitMs: 1000,
  });
  await expect(stop).rejects.toThrow('did not stop in 1000 ms, the limit for this shutdown');
});

// A logical walsender always delays the shutdown checkpoint until it has sent everything. A physical
// one does so only while its socket has no room at all, which a test cannot arrange.
test('a subscriber that stalls is disconnected during the stop, and the candidate is not', async () => {
  const node = await lab.node('d');
  await node.postgres.configure(settings({ parameters: { wal_level: 'logical' } }));
  await node.postgres.bootstrap(noProgress, never);
  const candidate = await standby(lab, 'e', node);
  await lab.ask(node, "SELECT pg_create_logical_replication_slot('f', 'test_decoding')");
  const source = `host=127.0.0.1 port=${node.port} user=postgres dbname=postgres`;
  const subscriber = spawn(
    join(binDir(), 'pg_recvlogical'),
    [`--dbname=${source}`, '--slot=f', '--start', '--no-loop', '--file=-'],
    { stdio: 'ignore' },
  );
  onTestFinished(() => void subscriber.kill('SIGKILL'));
  await until('the subscriber streams', async () => {
    const senders = await lab.ask(
      node,
      "SELECT FROM pg_stat_replication WHERE state = 'streaming'",
    );
    return senders.length === 2;
  });
  subscriber.kill('SIGSTOP');
  await lab.ask(node, "SELECT pg_logical_emit_message(true, 'x', repeat('x', 60000000))");
  let endLsn = 0;
  await node.postgres.stop('fast', {
    becomeStandby: true,
    timeoutMs: 30_000,
    failoverCandidates: ['e'],
    onShutDown: ({ lsn }) => {
      endLsn = lsn;
    },
    holdSenders: () => true,
  });
  expect(node.said.join()).toContain('warning: terminating 1 walsenders that delay the shutdown');
  const [row] = await lab.ask(candidate, "SELECT pg_last_wal_receive_lsn() - '0/0' AS lsn");
  expect(Number(row?.lsn)).toBe(endLsn);
});

test('a frozen subscriber without a backlog is disconnected as soon as it fails to reply', async () => {
  const node = await lab.node('g');
  await node.postgres.configure(settings({ parameters: { wal_level: 'logical' } }));
  await node.postgres.bootstrap(noProgress, never);
  await lab.ask(node, "SELECT pg_create_logical_replication_slot('h', 'test_decoding')");
  const source = `host=127.0.0.1 port=${node.port} user=postgres dbname=postgres`;
  const subscriber = spawn(
    join(binDir(), 'pg_recvlogical'),
    [`--dbname=${source}`, '--slot=h', '--start', '--no-loop', '--file=-'],
    { stdio: 'ignore' },
  );
  onTestFinished(() => void subscriber.kill('SIGKILL'));
  const caughtUp = async (): Promise<boolean> =>
    (
      await lab.ask(
        node,
        `SELECT FROM pg_stat_replication JOIN pg_stat_activity USING (pid)
          WHERE sent_lsn = pg_current_wal_flush_lsn() AND wait_event ILIKE 'WalSenderWaitForWal'`,
      )
    ).length > 0;
  await until('the subscriber has caught up', caughtUp);
  subscriber.kill('SIGSTOP');
  await lab.ask(node, 'CREATE TABLE t AS SELECT 1');
  await until('the change is sent', caughtUp);
  await node.postgres.stop('fast', {
    becomeStandby: true,
    timeoutMs: 30_000,
    failoverCandidates: ['other'],
  });
  expect(node.said.join()).toContain('their clients have been sent everything, and do not reply');
});
