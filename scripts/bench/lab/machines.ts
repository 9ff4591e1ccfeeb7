/** Faults on machines in network namespaces, under a writer through HAProxy and a long query on each standby. */
import { hangDisk } from '../../../test/support/lab/hung-disk.ts';
import { type EtcdMember, pause, waitFor } from '../../../test/support/lab/index.ts';
import { Reader } from '../../../test/support/lab/readers.ts';
import { secondsOf } from '../outage.ts';
import { figure, type Goal, isPatroni, type Outcome, type Row } from '../rows.ts';
import { useFirstEtcdMember } from './first-etcd-member.ts';
import {
  FROZEN,
  KILLED,
  measureOutage,
  POSTMASTER_KILLED,
  ROWS_BEFORE,
  SWITCHOVER,
} from './outage.ts';
import * as scenarios from './scenarios.ts';
import { cutPrimary, QUERY_MS, type Scenario } from './scenarios.ts';
import { type DaemonTurn, REPORT, STEP_MS, spread, startOnMachines } from './site.ts';

/** The daemon probes its disk at most this far apart. */
const DISK_PROBE_MS = 5000;

async function play(id: string, turn: DaemonTurn, scenario: Scenario): Promise<Outcome> {
  const site = await startOnMachines(turn, scenario.site?.(turn));
  const readers = site.standbys.map((node) => new Reader(site.lab, node, REPORT, QUERY_MS));
  let etcdMoves = 0;
  const outage = await measureOutage(site, { inject: cutPrimary, ...scenario }, async (writer) => {
    await Promise.all(readers.map((reader) => reader.reading(STEP_MS)));
    await scenario.prepare?.(site, turn);
    await Promise.all([writer.acknowledges(ROWS_BEFORE, STEP_MS), pause(scenario.leadTimeMs ?? 0)]);
    // Patroni picks its etcd member at random.
    if (!isPatroni(turn.subject)) etcdMoves = await useFirstEtcdMember(site.machines);
  });
  return outage.outcome(id, { etcdMoves });
}

function row(id: string, title: string, goal: Goal | number, scenario: Scenario): Row<DaemonTurn> {
  return {
    figures: { [id]: figure(title, 's', goal) },
    measure: (turn) => play(id, turn, scenario),
  };
}

/** Patroni's outage depends on the time since its last renewal. */
const POWER_LOSS: Scenario = {
  prepare: async (_site, turn) => isPatroni(turn.subject) && spread(turn),
};

const withEtcdLeader: Row<DaemonTurn> = {
  figures: {
    'power-loss-etcd-leader': figure("power loss with etcd's leader"),
    'etcd-election': figure("of that, etcd's election"),
    'after-etcd-election': figure("of that, after etcd's election", 's', 0.7),
  },
  measure: async (turn) => {
    let election = Number.NaN;
    const outcome = await play('power-loss-etcd-leader', turn, {
      ...POWER_LOSS,
      site: () => ({ etcdLeader: 'e1' }),
      inject: async (site) => {
        const { etcd } = site.cluster;
        const { id, leader } = await etcd.member(0).status();
        if (id !== leader) throw new Error("e1 lost etcd's leadership before the fault");
        await site.machines.network.unplug(site.primary.name);
        [election] = await Promise.all([secondsToElect(etcd.member(1), id), cutPrimary(site)]);
      },
    });
    const after = Number(outcome.values['power-loss-etcd-leader']) - election;
    const values = { ...outcome.values, 'etcd-election': election, 'after-etcd-election': after };
    return { ...outcome, values };
  },
};

function secondsToElect(survivor: EtcdMember, oldLeader: string): Promise<number> {
  const elected = async () => ((await survivor.status()).leader ?? oldLeader) !== oldLeader;
  return secondsOf(() => waitFor('a new etcd leader', STEP_MS, elected, 15));
}

const WITHOUT_TAKEOVER: Scenario = {
  site: () => ({ dcs: { tenure: { takeover_after: undefined } } }),
  // Both daemons wait for the lease here. Tenure's renewal interval is half of `loop_wait`.
  prepare: (_site, turn) => spread(turn),
};

export const MACHINE_FAULTS: readonly Row<DaemonTurn>[] = [
  row('power-loss', "power loss of the primary's machine, with an etcd follower", 1.7, POWER_LOSS),
  withEtcdLeader,
  row('power-loss-300ms', 'power loss with `takeover_after: 300ms`', 1, {
    ...POWER_LOSS,
    site: () => ({ dcs: { tenure: { takeover_after: '300ms' } } }),
  }),
  row('power-loss-no-takeover', 'power loss without takeover', {}, WITHOUT_TAKEOVER),
  row('replay-blocked', 'power loss while a query blocks replay', 3.5, scenarios.replayBlocked),
  row('replay-lagging', 'power loss while a standby lags in replay', 3.5, scenarios.replayLagging),
  row('replay-paused', 'power loss while replay is paused', 3.5, scenarios.replayPaused),
  row('replay-delayed', 'power loss with a delayed standby', 3.5, scenarios.replayDelayed),
  row('nofailover-ahead', 'power loss with `nofailover` ahead', 3.5, scenarios.nofailoverAhead),
  row('standby-died-before', 'power loss 8 s after a standby died', 3.5, {
    // Its etcd member survives, because etcd needs two of its three members.
    prepare: ({ cluster }) => cluster.node('n2').killEverything(),
    leadTimeMs: 8000,
  }),
  row('alter-system', 'power loss after `ALTER SYSTEM` on standbys', 3.5, scenarios.alterSystem),
  row('zone-lost', "power loss of the primary's zone (a, a, b, b)", 4, scenarios.zoneLost),
  row('last-standby-lost', 'power loss of the last standby', 4, {
    // The standby's machine has the etcd member that the daemons use.
    site: () => ({ layout: [['n1', 'e2'], ['n2', 'e1'], ['e3']] }),
    inject: ({ machines, standbys }) => machines.cutPower(...standbys),
    mayStay: true,
  }),
  row('slow-repository', 'power loss with a slow backup repository', 1.7, scenarios.slowRepository),
  row('disk-hangs', "the primary's disk hangs", 13, {
    prepare: (_site, turn) => spread(turn, DISK_PROBE_MS),
    inject: ({ lab, primary }) => hangDisk(lab, primary),
  }),
  row('machines-killed', "three machines: the primary's daemon and PostgreSQL killed", 0.5, KILLED),
  row('machines-frozen', "three machines: the primary's daemon and PostgreSQL frozen", 12, FROZEN),
  row('machines-postmaster', 'three machines: kill -9 of the postmaster', 0.5, POSTMASTER_KILLED),
  row('machines-switchover', 'three machines: switchover', 0.4, SWITCHOVER),
];
