/** Types the tutorial on new systemd machines in each round, cuts the primary's power, and recovers from a second loss. */
import { installOptional } from '../../../test/e2e/containers/cluster-checks.ts';
import { type Machine, Machines } from '../../../test/e2e/containers/machines.ts';
import { loginAt, moveEtcdLeader, Tutorial } from '../../../test/e2e/containers/tutorial.ts';
import { query, waitFor } from '../../../test/support/lab/index.ts';
import { secondsOf } from '../outage.ts';
import type { Run } from '../rounds.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import type { Target } from '../target.ts';
import { powerLoss, usingMachines } from './machines.ts';

const ETCD_LEADERS = [
  { label: "etcd's leader on the primary", machine: 'db1' },
  { label: "etcd's leader on a standby", machine: 'db3' },
];

async function twoQuorumStandbys(first: Machine): Promise<void> {
  const login = await loginAt(first);
  const sql = "SELECT FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'";
  await waitFor('two quorum standbys', 60_000, async () => (await query(login, sql)).length === 2);
}

async function measure(machines: Machines, etcdLeader: string): Promise<Outcome> {
  await machines.boot(3);
  const tutorial = new Tutorial(machines);
  const primary = machines.get('db1');
  await tutorial.install();
  await installOptional(machines.all);
  const setup = await secondsOf(async () => {
    await tutorial.follow('Start the first machine');
    await tutorial.follow('Join the other machines');
    await twoQuorumStandbys(primary);
  });
  const login = await loginAt(machines.get('db2'));
  await moveEtcdLeader(machines, machines.get(etcdLeader));
  const outcome = await powerLoss(login, () => primary.cutPower());
  return { ...outcome, values: { ...outcome.values, setup, recover: await recover(machines) } };
}

/** The new primary is lost too, and the standby is left. The time includes the first write. */
async function recover(machines: Machines): Promise<number> {
  const [db2, db3] = [machines.get('db2'), machines.get('db3')];
  const leads = `SELECT WHERE inet_server_addr() = '${db2.address}'`;
  const isDb2 = (await query(await loginAt(db2), leads)).length > 0;
  const [primary, survivor] = isDb2 ? [db2, db3] : [db3, db2];
  const login = await loginAt(survivor);
  await primary.cutPower();
  return secondsOf(async () => {
    await survivor.run('sudo tenurectl recover --force');
    await query(login, 'CREATE TABLE recovered ()');
  });
}

const row: Row<{ readonly run: Run; readonly etcdLeader: string }> = {
  figures: {
    'power-loss': figure("write outage when the primary's machine loses power"),
    setup: figure('from `init` to two quorum standbys'),
    recover: figure('`recover` on the last machine, until the first write', 's', { max: 30 }),
  },
  measure: ({ run, etcdLeader }) => {
    const machines = new Machines();
    return usingMachines(run, machines, () => measure(machines, etcdLeader));
  },
};

export const target: Target = {
  rows: [row],
  play: (run) =>
    run.repeat(row, ETCD_LEADERS, (turn) => ({ run, etcdLeader: turn.subject.machine })),
};
