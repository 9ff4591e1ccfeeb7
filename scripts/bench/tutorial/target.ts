/** The README's figures: the tutorial's cluster on systemd machines, with Tenure and then with Patroni. */
import { psql } from '../../../test/e2e/containers/cluster-checks.ts';
import { Machines } from '../../../test/e2e/containers/machines.ts';
import { pause } from '../../../test/support/lab/index.ts';
import { usingMachines } from '../containers/machines.ts';
import type { Run } from '../rounds.ts';
import { isPatroni, type Row, type Subject, TENURE, type Turn } from '../rows.ts';
import type { Target } from '../target.ts';
import { createCluster, request, type Settled, settle } from './cluster.ts';
import { DISTANT, distantLinks } from './distant.ts';
import { powerLoss, powerLossLogins, switchover, switchoverLogins } from './faults.ts';
import { presentRules, type Rules, rulesOf, useRules } from './haproxy-rules.ts';
import { fill, OPERATIONS } from './operations.ts';
import { changeTo, installPatroni } from './patroni.ts';
import { idle, throughput } from './usage.ts';

/** The work that follows a start ends within this time. A longer idle round gets as long a rest before it. */
const CALM_MS = 45_000;

type Rows = readonly Row<Settled>[];

/** @param subjects a daemon, or the rules of HAProxy that take turns */
async function measure(
  run: Run,
  machines: Machines,
  rows: Rows,
  subjects: readonly (Subject | Rules)[],
) {
  for (const row of rows) {
    // A spread checkpoint or an autovacuum would otherwise last into the next row.
    await psql((await settle(machines)).primary, 'VACUUM; CHECKPOINT');
    if (row === idle) await pause(Math.max(CALM_MS, run.options.idle * 1000));
    await using links = DISTANT.includes(row) ? await distantLinks(machines) : undefined;
    await run.repeat(row, subjects, async (turn) => {
      if ('script' in turn.subject) await useRules(machines, turn.subject);
      await links?.attach();
      return settled(machines, turn);
    });
  }
}

async function settled(machines: Machines, turn: Turn): Promise<Settled> {
  return { ...turn, ...(await settle(machines)), machines };
}

async function compareWithPatroni(run: Run, machines: Machines, rows: Rows): Promise<void> {
  await settle(machines);
  const patroni = { label: 'Patroni', version: await installPatroni(machines) };
  await changeTo(machines, 'patroni');
  // PostgreSQL would otherwise stay in the control group of Tenure's unit, and its CPU time would be left out.
  for (const one of machines.all) await request(one, 'POST', '/restart', {});
  // Behind httpchk.cfg every login fails for as long as the outage lasts.
  const own = rows.filter((row) => row !== powerLossLogins && row !== throughput);
  await measure(run, machines, own, [patroni]);
  if (!rows.includes(throughput)) return;
  // The host's speed drifts by more than the daemons differ, so they take turns in this row.
  let running: Subject = patroni;
  await run.repeat(throughput, [patroni, TENURE], async (turn) => {
    const { subject } = turn;
    if (subject !== running) await changeTo(machines, isPatroni(subject) ? 'patroni' : 'tenure');
    running = subject;
    return settled(machines, turn);
  });
}

export const target: Target<Settled> = {
  rows: [idle, switchover, powerLoss, switchoverLogins, powerLossLogins, ...DISTANT, throughput],
  async play(run, rows) {
    const { options } = run;
    const { baseline, operations } = options;
    const ours = baseline ? [await rulesOf(baseline), await presentRules()] : [TENURE];
    const machines = new Machines('198.18.10.');
    await usingMachines(run, machines, async () => {
      await machines.boot(3);
      if (operations) {
        for (const row of OPERATIONS)
          await run.repeat(row, [TENURE], () => ({ machines, options }));
      } else {
        await createCluster(machines);
        await fill((await settle(machines)).primary, options);
      }
      if (options['no-patroni'] || operations || baseline)
        return measure(run, machines, rows, ours);
      const alone = rows.filter((row) => row !== throughput);
      await measure(run, machines, alone, ours);
      await compareWithPatroni(run, machines, rows);
    });
  },
};
