/** The faults of a lab cluster. The presets and the benchmarks choose from them by name. */
import { rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findGuards } from '../../src/fence/guard-start.ts';
import {
  type EtcdMember,
  identify,
  type Node,
  type ProcessId,
  pause,
  signalProcess,
} from '../../test/support/lab/index.ts';
import { CLIENTS, type Network } from '../../test/support/lab/network.ts';
import { DAMAGES } from './damage.ts';
import { empty, fill } from './disk.ts';
import type { Cuttable } from './links.ts';
import {
  FLAPPING,
  LARGE_PACKETS,
  LARGE_RECORD,
  LOSSY,
  STARVED_CORES,
  WRITES_PER_SECOND,
} from './sickness.ts';
import {
  type Fault,
  losePower,
  machinesOf,
  networkOf,
  pick,
  type Site,
  standStill,
  type Target,
  type Undo,
} from './site.ts';

const REQUEST_MS = 60_000;
/** Long enough for the other standby to confirm commits alone, and shorter than takeover_after. */
const LAG_MS = 200;

export type FaultName = keyof typeof FAULTS;

export async function inject(name: FaultName, site: Site, node: Node, amount = 0): Promise<Undo> {
  return FAULTS[name]({ site, node, amount });
}

const cutFromMembers = cutting((network, target) =>
  network.isolate(target.node.name, elsewhere(target)),
);

const FAULTS = {
  none: () => () => {},
  switchover: async ({ node }) => {
    await node.switchOver(REQUEST_MS);
    return () => {};
  },
  'daemon terminated': async ({ node }) => {
    await node.stop(REQUEST_MS);
    return () => restart(node);
  },
  'daemon killed': async ({ node }) => {
    await node.kill();
    return () => restart(node);
  },
  'daemon stopped': ({ node }) => {
    node.pause();
    return () => node.resume();
  },
  'guard killed': ({ node }) => signalled(guards(node), 'SIGKILL'),
  'guard stopped': ({ node }) => signalled(guards(node), 'SIGSTOP'),
  'postmaster killed': ({ node }) => {
    node.killPostmaster();
    return () => {};
  },
  'postmaster stopped': ({ node }) => signalled(postmaster(node), 'SIGSTOP'),
  'backend killed': ({ node, amount }) => signalled(backend(node, amount), 'SIGKILL'),
  'backend stopped': ({ node, amount }) => signalled(backend(node, amount), 'SIGSTOP'),
  'node killed': async ({ node }) => {
    await node.killEverything();
    return () => restart(node);
  },
  // A slow machine: its kernel still accepts connections, so the others wait for hang_timeout or the lease.
  'node stopped': standStill,
  'etcd member killed': async (target) => {
    const member = etcdMember(target);
    await member.kill();
    return () => member.start();
  },
  'etcd member stopped': (target) => stopped([etcdMember(target)]),
  'etcd majority stopped': (target) => {
    const spared = etcdMember(target);
    return stopped(target.site.cluster.etcd.members.filter((member) => member !== spared));
  },
  'wall clock jump': ({ node, amount }) => {
    const file = join(node.folder, 'wall-clock');
    writeFileSync(file, String(Math.round((amount - 0.5) * 2 * 7_200_000)));
    return () => rmSync(file, { force: true });
  },
  'disk full': ({ node }) => {
    const disk = dirname(node.dataDir);
    fill(disk);
    return () => empty(disk);
  },
  'node cut from etcd': fromEtcd((links, node, member) => links.separate(node, member)),
  'etcd does not hear node': fromEtcd((links, node, member) => links.cut(node, member)),
  'node does not hear etcd': fromEtcd((links, node, member) => links.cut(member, node)),
  'nodes cut': cutting((network, { node, site, amount }) =>
    network.separate(node.name, pick(site.cluster.others(node.name), amount).name),
  ),
  'nodes cut one way': cutting((network, { node, site, amount }) =>
    network.cut(node.name, pick(site.cluster.others(node.name), amount).name),
  ),
  'node isolated': cutting((network, target) => isolate(network, target, [target.node.name])),
  'node and an etcd member isolated': cutting((network, target) =>
    isolate(network, target, [target.node.name, etcdMember(target).name]),
  ),
  'etcd member isolated': cutting((network, target) =>
    isolate(network, target, [etcdMember(target).name]),
  ),
  'all cut': cutting(async (network, { site }) => {
    const names = membersOf(site);
    for (const one of names) {
      for (const other of names) if (one !== other) await network.cut(one, other);
    }
  }),
  'lossy link': cutting((network, { node, amount }) =>
    network.drop(node.name, { share: 0.1 + 0.4 * amount }, { direction: 'received' }),
  ),
  'slow link': cutting((network, { node, amount }) =>
    network.slow(node.name, Math.round(64 + 400 * amount)),
  ),
  'heavy packet loss': cutting((network, { node }) => network.drop(node.name, LOSSY)),
  'large packets dropped': cutting(async (network, { node, site }) => {
    const primary = await site.cluster.waitForPrimary();
    await network.drop(node.name, LARGE_PACKETS);
    await primary.query(LARGE_RECORD);
  }),
  'flapping link': cutting((network, { node }) => network.flap(node.name, FLAPPING)),
  'slow disk': ({ site, node }) => machinesOf(site).slowDisks(WRITES_PER_SECOND, node),
  'slow disks on the other machines': ({ site, node }) =>
    machinesOf(site).slowDisks(WRITES_PER_SECOND, ...site.cluster.others(node.name)),
  'starved machine': ({ site, node }) => machinesOf(site).starve(STARVED_CORES, node),
  'machine loses power': ({ site, node }) => losePower(site, node),
  'all machines lose power': ({ site }) => losePower(site, 'all'),
  ...DAMAGES,
  // A paused virtual machine: its network is silent too, and it resumes with all its processes.
  'machine frozen': async (target) => {
    const { site, node } = target;
    const away = elsewhere(target);
    await networkOf(site).unplug(node.name);
    const resumeNode = standStill(target);
    const resumeEtcd = stopped(
      site.cluster.etcd.members.filter(({ name }) => !away.includes(name)),
    );
    return async () => {
      await networkOf(site).plugIn(node.name);
      await Promise.all([resumeEtcd(), resumeNode()]);
    };
  },
  'machine cut from members': cutFromMembers,
  // A planted defect: the old primary goes on answering.
  'machine cut from members, and not suspended': async (target) => {
    const undo = await cutFromMembers(target);
    const timer = setInterval(() => {
      for (const one of target.node.postgresProcesses()) signalProcess(one, 'SIGCONT');
    }, 100).unref();
    return () => {
      clearInterval(timer);
      return undo();
    };
  },
  'machine cut from members and clients': cutting((network, target) =>
    network.isolate(target.node.name, [...elsewhere(target), CLIENTS]),
  ),
  'machine cut from members but etcd': cutting((network, target) =>
    network.isolate(target.node.name, elsewhere(target), etcdPorts(target.site)),
  ),
  // In quorum mode, promoting the standby that lags would lose acknowledged commits.
  'node killed while a standby lags': async ({ site, node, amount }) => {
    const network = networkOf(site);
    const standby = pick(site.cluster.others(node.name), amount);
    await network.isolate(node.name, [standby.name], etcdPorts(site));
    await pause(LAG_MS);
    await node.killEverything();
    return async () => {
      await network.mend();
      await node.start();
    };
  },
} satisfies Record<string, Fault>;

/** Cuts a node's links to etcd, which also works on the loopback. */
function fromEtcd(
  apply: (links: Cuttable, node: string, member: string) => Promise<void>,
): (target: Target) => Promise<Undo> {
  return async ({ node, site }) => {
    const links = site.links ?? networkOf(site);
    for (const { name } of site.cluster.etcd.members) await apply(links, node.name, name);
    return () => links.mend();
  };
}

function cutting(
  apply: (network: Network, target: Target) => Promise<void>,
): (target: Target) => Promise<Undo> {
  return async (target) => {
    const network = networkOf(target.site);
    await apply(network, target);
    return () => network.mend();
  };
}

/** The nodes and etcd members that are not on the node's machine. */
const elsewhere = ({ site, node }: Target): readonly string[] =>
  membersOf(site).filter((name) => networkOf(site).place(name).address !== node.address);

const etcdPorts = ({ cluster }: Site): readonly number[] =>
  cluster.etcd.members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort]);

/** Those of this side hear and are heard by each other only. Clients reach all of them. */
async function isolate(network: Network, { site }: Target, side: readonly string[]): Promise<void> {
  for (const inside of side) {
    for (const outside of membersOf(site)) {
      if (!side.includes(outside)) await network.separate(inside, outside);
    }
  }
}

const membersOf = ({ cluster }: Site): readonly string[] =>
  [...cluster.nodes, ...cluster.etcd.members].map(({ name }) => name);

async function restart(node: Node): Promise<void> {
  if (!node.isRunning()) await node.start();
}

/** Signals them; they go on when the fault is over, those that are left. */
function signalled(processes: readonly ProcessId[], signal: 'SIGKILL' | 'SIGSTOP'): Undo {
  for (const one of processes) signalProcess(one, signal);
  return () => {
    for (const one of processes) signalProcess(one, 'SIGCONT');
  };
}

export const guards = ({ dataDir }: Node): readonly ProcessId[] =>
  findGuards({ dataDir, stateDir: `${dataDir}.tenure`, commands: [] }).flatMap(
    ({ pid }) => identify(pid) ?? [],
  );

function postmaster(node: Node): readonly ProcessId[] {
  const found = node.postmaster();
  return found === undefined ? [] : [found];
}

/** Any process of PostgreSQL but the postmaster: a client's, a walsender, the checkpointer, … */
function backend(node: Node, amount: number): readonly ProcessId[] {
  const first = node.postmaster()?.pid;
  return [
    pick(
      node.postgresProcesses().filter(({ pid }) => pid !== first),
      amount,
    ),
  ];
}

const etcdMember = ({ site, amount }: Target): EtcdMember =>
  pick(site.cluster.etcd.members, amount);

function stopped(members: readonly EtcdMember[]): Undo {
  for (const member of members) member.pause();
  return () => {
    for (const member of members) member.resume();
  };
}
