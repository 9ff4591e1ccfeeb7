/** Machines and links that are slow or half broken. One sickness lasts at a time, and checks/sickness.ts judges it. */
import type { Expectation } from '../checks/sickness.ts';
import type { SicknessKind } from '../fault-kinds.ts';
import type { LinkSickness } from '../network.ts';
import type { SimNode } from '../node.ts';
import { FAST, type Speed } from '../postgres/pace.ts';
import type { Fault } from '../schedule.ts';
import { STORE } from '../world.ts';
import { both, cut, type FaultTarget, type Undo } from './target.ts';

type Links = readonly (readonly [string, string])[];
type Apply = (target: FaultTarget, node: SimNode, fault: Fault) => Undo | undefined;

/** A shutdown or a promotion makes about this many flushes for each ms that it takes on a fast disk. */
const FLUSHES_PER_MS = 0.1;

const crawling = (amount: number): Speed => ({ ...FAST, flushMs: 200 + 1000 * amount });
const starved: Speed = { ...FAST, cpuWaitRatio: 40 };

export const SICKNESSES: Readonly<Record<SicknessKind, Apply>> = {
  'lossy machine': expecting('moves away', (target, node, { amount }) => {
    const links = [...linksOf(target, node), ...both(node.name, STORE)];
    const oneWay = links.filter((link) => link[amount < 0.2 ? 0 : 1] === node.name);
    return sicken(target, amount < 0.4 ? oneWay : links, { loss: 0.3 + (amount % 0.2) });
  }),
  // etcd's answers are large too, unless the machine has a member of its own that keeps up.
  'large packets dropped': expecting('moves away', (target, node, { amount }) =>
    all([
      sicken(target, linksOf(target, node), { dropsLarge: true }),
      cut(target, amount < 0.5 ? both(node.name, STORE) : []),
    ]),
  ),
  'port blocked': expecting('moves away', (target, node) =>
    sicken(target, linksOf(target, node), { blocksPostgres: true }),
  ),
  'crawling disk': expecting('moves away', (_target, node, { amount }) =>
    slow([node], () => crawling(amount)),
  ),
  // The daemon of a machine that is starved badly gets no request to etcd through.
  'starved machine': expecting('moves away', (target, node, { amount }) =>
    all([slow([node], () => starved), cut(target, amount < 0.5 ? [] : both(node.name, STORE))]),
  ),
  'lossy network': expecting('stays', (target, _node, { amount }) => {
    const links = target.nodes.flatMap((node) => linksOf(target, node));
    return sicken(target, links, { loss: amount < 0.5 ? 0.01 : 0.3 });
  }),
  'slow machines': expecting('stays', ({ nodes }, _node, { amount }) =>
    slow(nodes, () => (amount < 0.7 ? crawling(amount) : starved)),
  ),
  'busy primary': expecting('stays', ({ nodes }, _node, { amount }) => {
    const speed = { ...(amount < 0.5 ? crawling(amount) : starved), busy: true };
    return slow(nodes, ({ server }) => (server.serves ? speed : FAST));
  }),
  'fault follows the role': expecting('moves once', ({ nodes }, _node, { amount }) =>
    slow(nodes, ({ server }) => (server.serves ? crawling(amount) : FAST)),
  ),
  'flapping link': expecting('moves once', flap),
};

function expecting(
  expectation: Expectation,
  begin: (target: FaultTarget, node: SimNode, fault: Fault) => Undo,
): Apply {
  return (target, node, fault) => {
    const end = target.sicknesses?.begin(expectation, node, fault.kind);
    return end && all([begin(target, node, fault), end]);
  };
}

function all(undos: readonly Undo[]): Undo {
  return () => {
    for (const undo of undos) undo();
  };
}

function linksOf({ nodes }: FaultTarget, { name }: SimNode): Links {
  return nodes.flatMap((other) => (other.name === name ? [] : both(name, other.name)));
}

function sicken({ world, nodes }: FaultTarget, links: Links, sickness: LinkSickness): Undo {
  const set = (to: LinkSickness | null): void => {
    for (const { server } of nodes) server.replication.advance();
    for (const [one, other] of links) world.network.sicken(one, other, to);
  };
  set(sickness);
  return () => set(null);
}

function slow(nodes: readonly SimNode[], speedOf: (node: SimNode) => Speed): Undo {
  for (const node of nodes) {
    node.server.pace.speed = () => speedOf(node);
    const { flushMs, busy } = speedOf(node);
    node.server.slowness = busy ? 1 : Math.max(1, flushMs * FLUSHES_PER_MS);
  }
  return () => {
    for (const { server } of nodes) {
      server.pace.speed = () => FAST;
      server.slowness = 1;
    }
  };
}

/** The link between the leader and its first synchronous standby. */
function flap(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo {
  const leader = target.leader();
  const [standby] = target.sicknesses?.standbys ?? [];
  const links = leader && standby ? both(leader.name, standby) : [];
  const { scheduler } = target.world;
  let heal: Undo | null = null;
  let cancel: Undo = () => undefined;
  const turn = (): void => {
    scheduler.entered = true;
    heal?.();
    heal = heal === null ? cut(target, links) : null;
    cancel = scheduler.after(heal === null ? 6000 : 1500 + 5000 * amount, turn);
  };
  turn();
  return () => {
    cancel();
    heal?.();
  };
}
