/** The clusters on which the faults of a sick machine are measured. Each daemon gets a new one for each fault. */
import type pg from 'pg';
import { NetworkedSite } from '../../../test/machines/networked-site.ts';
import { PORTS } from '../../../test/machines/site.ts';
import { connect, HAProxy, query, TENURE, waitFor } from '../../../test/support/lab/index.ts';
import type { ConnectOptions } from '../../../test/support/lab/postgres.ts';
import { type FaultName, inject } from '../../chaos/faults.ts';
import type { Undo } from '../../chaos/site.ts';
import { type DaemonTurn, type MachineSite, STEP_MS, startOnMachines } from '../lab/site.ts';
import { isPatroni } from '../rows.ts';

/** The client waits for a statement for as long as the fault lasts, and for a login as the printed settings say. */
const PATIENCE = { connectMs: 2000, statementMs: 120_000 };

export interface SickCluster {
  /** The client's login. */
  open(): Promise<pg.Client>;
  /** The name of the member at HOST:PORT. */
  nodeOf(server: string): string;
  inject(): Promise<Undo>;
  /** Absent if the primary is not the sick machine. `others` log in to the standbys. */
  readonly primary?: { readonly name: string; readonly others: (() => Promise<pg.Client>)[] };
}

/** Tries one address after the other, as libpq does. */
async function logIn([first, ...others]: readonly ConnectOptions[]): Promise<pg.Client> {
  if (first === undefined) throw new Error('no address to log in to');
  return connect({ ...first, ...PATIENCE }).catch((error: unknown) =>
    others.length > 0 ? logIn(others) : Promise.reject(error),
  );
}

/** `init` turns failsafe mode on, and the sample does not. */
const start = (turn: DaemonTurn, ownDisks = false): Promise<MachineSite> =>
  startOnMachines(turn, { ownDisks, dcs: { failsafe_mode: true } });

const nameIn =
  (members: readonly { readonly name: string; readonly address: string }[]) =>
  (server: string): string =>
    members.find(({ address }) => server.startsWith(`${address}:`))?.name ?? server;

/** The client and its HAProxy are outside the machines, and their links stay sound. */
export async function withFault(turn: DaemonTurn, fault: FaultName): Promise<SickCluster> {
  const { cluster, machines, primary, standbys } = await start(turn, true);
  const others = standbys.map((node) => () => node.connect());
  return {
    open: () => logIn([{ port: cluster.haproxy.ports.primary }]),
    nodeOf: nameIn(cluster.nodes),
    inject: () => inject(fault, machines, primary),
    ...(fault !== 'slow disks on the other machines' && {
      primary: { name: primary.name, others },
    }),
  };
}

/**
 * The client's first address is the HAProxy on the machine that loses its link to the primary. For this checkout, that is a
 * machine of `init`, because its services close the ports there.
 */
export function withLostLink(turn: DaemonTurn): Promise<SickCluster> {
  return turn.subject.command[0] === TENURE[0] ? lostLinkAfterInit(turn) : lostLinkInLab(turn);
}

async function lostLinkAfterInit({ lab }: DaemonTurn): Promise<SickCluster> {
  const site = await NetworkedSite.create(lab);
  await site.found();
  const [db1, db2, db3] = site.machines;
  await waitFor(`the HAProxy on ${db2.name}`, STEP_MS, () => db2.values('SELECT', PORTS.primary));
  return {
    open: () => logIn([db2, db3].map((one) => one.login(PORTS.primary))),
    nodeOf: nameIn(site.machines),
    async inject() {
      await site.network.separate(db1.name, db2.name);
      return () => site.network.mend();
    },
  };
}

async function lostLinkInLab(turn: DaemonTurn): Promise<SickCluster> {
  const { lab, cluster, machines, primary } = await start(turn);
  const { name, place } = cluster.node('n2');
  const own = await HAProxy.start(lab, cluster.nodes, { httpchk: isPatroni(turn.subject), place });
  const first = { host: place.address, port: own.ports.primary };
  await waitFor(`the HAProxy on ${name}`, STEP_MS, () => query(first, 'SELECT'));
  return {
    open: () => logIn([first, { port: cluster.haproxy.ports.primary }]),
    nodeOf: nameIn(cluster.nodes),
    async inject() {
      await machines.network.separate(primary.name, name);
      return () => machines.network.mend();
    },
  };
}
