/** The lab: one or two daemons with the same configuration, on loopback and on machines in network namespaces. */
import { hasNamespaces } from '../../../test/support/lab/network.ts';
import { isPatroni, nameOf, type Row } from '../rows.ts';
import type { Target } from '../target.ts';
import { bootstrap } from './bootstrap.ts';
import { coldStart } from './cold-start.ts';
import { findDaemons, hasQuorumMode } from './daemons.ts';
import { health } from './health.ts';
import { IDLE_ON_LOOPBACK, idleOnMachines } from './idle.ts';
import { LOOPBACK_FAULTS } from './loopback.ts';
import { MACHINE_FAULTS } from './machines.ts';
import { notification } from './notification.ts';
import type { DaemonTurn } from './site.ts';
import { throughput } from './throughput.ts';

/** Patroni's rounds on machines take a minute each, so by default it has only these rows there. */
const WITH_PATRONI = ['power-loss', 'machines-idle-cpu'];

const inGroup = (group: string, rows: readonly Row<DaemonTurn>[]): Row<DaemonTurn>[] =>
  rows.map((row) => ({ ...row, group }));

export const target: Target<DaemonTurn> = {
  rows: [
    ...inGroup('loopback', [...LOOPBACK_FAULTS, notification, bootstrap, coldStart, health]),
    ...inGroup('loopback', [throughput, ...IDLE_ON_LOOPBACK]),
    ...inGroup('machines', [...MACHINE_FAULTS, idleOnMachines]),
  ],
  async play(run, rows) {
    const daemons = await findDaemons(run.options.daemon, run.options.lowest);
    for (const { label } of daemons.filter((one) => !hasQuorumMode(one)))
      console.error(`${label} has no quorum mode, and gets synchronous_mode: on instead`);
    const others = daemons.filter((one) => !isPatroni(one));
    for (const row of rows) {
      const onMachines = row.group === 'machines';
      const all = !onMachines || run.options['compare-all'] || WITH_PATRONI.includes(nameOf(row));
      if (onMachines && !hasNamespaces())
        console.error(`${nameOf(row)} is not measured: there are no network namespaces`);
      else await run.repeatInLabs(row, all || others.length === 0 ? daemons : others);
    }
  },
};
