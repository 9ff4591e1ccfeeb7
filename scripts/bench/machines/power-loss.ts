/** The primary's machine loses power, together with the etcd member that the daemons use. */
import { type EtcdMember, waitFor } from '../../../test/support/lab/index.ts';
import { isPatroni } from '../daemons.ts';
import type { SiteMeasurement, Turn } from '../measurement.ts';
import { DEFAULT } from '../stage.ts';
import { cutPrimary, measureOutage, outageMeasurement, spreadOver } from './outage.ts';
import { type Site, STEP_MS } from './site.ts';

const ELECTION_POLL_MS = 15;

/** Patroni's outage depends on the time since its last renewal. */
async function prepare(_site: Site, turn: Turn): Promise<void> {
  if (isPatroni(turn.daemon)) await spreadOver(DEFAULT.loop_wait * 1000, turn);
}

export const powerLoss: SiteMeasurement = {
  ...outageMeasurement({ row: 'power-loss', prepare }),
  besidePatroni: true,
};

/** Patroni ignores `takeover_after`, so its figure for this row is that of `power-loss`. */
export const powerLossWithoutTakeover = outageMeasurement({
  row: 'power-loss-no-takeover',
  site: () => ({ dcs: { tenure: { takeover_after: undefined } } }),
  // Both daemons wait for the lease here. Tenure's renewal interval is half of `loop_wait`.
  prepare: (_site, turn) => spreadOver(DEFAULT.loop_wait * 1000, turn),
});

export const powerLossAt300ms = outageMeasurement({
  row: 'power-loss-300ms',
  site: () => ({ dcs: { tenure: { takeover_after: '300ms' } } }),
  prepare,
});

export const powerLossWithEtcdLeader: SiteMeasurement = {
  rows: ['power-loss-etcd-leader', 'etcd-election', 'after-etcd-election'],
  run: async (lab, turn) => {
    let electionSeconds = Number.NaN;
    const outage = await measureOutage(lab, turn, {
      row: 'power-loss-etcd-leader',
      site: () => ({ etcdLeader: 'e1' }),
      prepare,
      inject: async (site) => {
        const { etcd } = site.machines.cluster;
        const { id, leader } = await etcd.member(0).status();
        if (id !== leader) throw new Error("e1 lost etcd's leadership before the fault");
        await site.machines.network.unplug(site.primary.name);
        [electionSeconds] = await Promise.all([election(etcd.member(1), id), cutPrimary(site)]);
      },
    });
    const samples = {
      ...outage.samples,
      'etcd-election': { value: electionSeconds },
      'after-etcd-election': { value: outage.sample.value - electionSeconds },
    };
    return { ...outage, samples };
  },
};

/** Seconds from now until this member knows a new leader. */
async function election(survivor: EtcdMember, oldLeader: string): Promise<number> {
  const from = performance.now();
  const elected = async (): Promise<boolean> => {
    const { leader } = await survivor.status();
    return leader !== undefined && leader !== oldLeader;
  };
  await waitFor('a new etcd leader', STEP_MS, elected, ELECTION_POLL_MS);
  return (performance.now() - from) / 1000;
}
