/** Faults in which a standby cannot lead, or is lost as well. */
import { identify, pause, signalProcess } from '../../../test/support/lab/index.ts';
import { cutPrimary, outageMeasurement } from './outage.ts';

const HELD_MS = 300;
const STANDBY_DIED_BEFORE_MS = 8000;

/** If n3 is not a voter, commits wait while n2 is held, and that time is part of the outage. */
export const nofailoverAhead = outageMeasurement({
  row: 'nofailover-ahead',
  site: () => ({ config: { n3: { tags: { nofailover: true } } }, voters: ['n2'] }),
  inject: async (site) => {
    const sql = "SELECT pid FROM pg_stat_replication WHERE application_name = 'n2'";
    const [row] = await site.primary.query<{ pid: number }>(sql);
    const walsender = row && identify(row.pid);
    if (walsender === undefined) throw new Error('n2 has no walsender');
    signalProcess(walsender, 'SIGSTOP');
    await pause(HELD_MS);
    await cutPrimary(site);
  },
});

/** The standby's etcd member survives, because etcd needs two of its three members. */
export const standbyDiedBefore = outageMeasurement({
  row: 'standby-died-before',
  prepare: async ({ machines }) => {
    await machines.cluster.node('n2').killEverything();
  },
  leadTimeMs: STANDBY_DIED_BEFORE_MS,
});

/** On both standbys, so that the winner has the setting whichever it is. */
export const alterSystemLeft = outageMeasurement({
  row: 'alter-system',
  prepare: async ({ standbys }) => {
    for (const standby of standbys) {
      await standby.query("ALTER SYSTEM SET synchronous_standby_names = ''");
      await standby.query('SELECT pg_reload_conf()');
    }
  },
});

const inZone = (zone: string): Readonly<Record<string, unknown>> => ({ tags: { zone } });

/** etcd survives the loss of a zone only with a member in a third one. */
export const zoneLost = outageMeasurement({
  row: 'zone-lost',
  site: () => ({
    layout: [['n1', 'e1'], ['n2'], ['n3', 'e2'], ['n4'], ['e3']],
    dcs: { tenure: { synchronous_cross_zone: true } },
    config: { n1: inZone('a'), n2: inZone('a'), n3: inZone('b'), n4: inZone('b') },
    voters: ['n3', 'n4'],
  }),
  inject: ({ machines, primary }) => machines.cutPower(primary, machines.cluster.node('n2')),
});

/** The standby's machine has the etcd member that the daemons use. */
export const lastStandbyLost = outageMeasurement({
  row: 'last-standby-lost',
  site: () => ({ layout: [['n1', 'e2'], ['n2', 'e1'], ['e3']] }),
  inject: ({ machines, standbys }) => machines.cutPower(...standbys),
  mayStay: true,
});
