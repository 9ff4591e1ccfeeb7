/** Carries out the steps of next-step.ts. */

import * as z from 'zod';
import { clock } from '../../../base/clock.ts';
import type { Tree } from '../../../base/objects.ts';
import { pollUntil } from '../../../base/wait.ts';
import { loadClient } from '../../../config/client.ts';
import { overlay } from '../../../config/merge.ts';
import { isSynchronous } from '../../../core/sync/eligibility.ts';
import type { FormerDaemon } from '../../../machines/adoption/former.ts';
import type { Adoption, Phase } from '../../../machines/adoption/record.ts';
import { type Cluster, keysOfMachine, type Snapshot } from '../../../machines/cluster.ts';
import type { Session } from '../../../procedures/session.ts';
import { encodeSync } from '../../../store/codec/codecs.ts';
import { keysOf } from '../../../store/codec/keys.ts';
import { EtcdAdmin } from '../../../store/etcd/admin.ts';
import { replicationOf } from '../../unused-features.ts';
import type { Action } from './next-step.ts';
import { type Slot, slotProblems } from './rollback-slots.ts';
import { adoptedConfig } from './settings.ts';
import { IDLE_ARCHIVE, needsIdleArchive, type Report } from './way-back.ts';

const SWITCHOVER_MS = 300_000;
const BECOMES_SYNCHRONOUS = { limitMs: 30_000, everyMs: 250 };
/** After the rollback's own switchover, the consumers of slots have to connect again. */
const CONSUMERS_RETURN = { limitMs: 15_000, everyMs: 500 };

export interface Context {
  readonly cluster: Cluster;
  readonly former: FormerDaemon;
  readonly session: Session;
  readonly readSlots: (snapshot: Snapshot, leader: string) => Promise<Slot[]>;
  readonly askWayBack: (snapshot: Snapshot) => Promise<Report[]>;
}

type Values = Record<string, string>;

export const configOf = ({ view: { config } }: Pick<Snapshot, 'view'>): Tree =>
  config.kind === 'valid' ? config.values : {};

/** Changes the record, and the keys of `values` in the same transaction. @throws Error the phase is none of `from` */
export async function advance(
  cluster: Cluster,
  from: readonly Phase[],
  change: Partial<Adoption>,
  values?: (snapshot: Snapshot) => Values,
): Promise<void> {
  await cluster.update(({ registry }) => {
    const { adoption } = registry;
    if (adoption === undefined || !from.includes(adoption.phase))
      throw new Error('another command has changed the adoption');
    return { ...registry, adoption: { ...adoption, ...change } };
  }, values);
}

export async function carryOut(context: Context, action: Action): Promise<void> {
  const { cluster, former } = context;
  const { config: key } = keysOfMachine(cluster.machine);
  const resumed = (snapshot: Snapshot): Values => ({
    [key]: JSON.stringify({ ...configOf(snapshot), pause: undefined }),
  });
  switch (action.do) {
    case 'pauseFormer':
      await advance(cluster, ['joining', 'pausing'], { phase: 'pausing' });
      return await former.setPause(true);
    case 'abort':
      if ((await cluster.read()).registry.adoption?.phase !== 'pausing') return;
      await former.setPause(false);
      return await advance(cluster, ['pausing'], { phase: 'joining' });
    case 'cancel':
      return await advance(cluster, ['joining'], { phase: 'returned' });
    case 'switch':
      return await recordSwitch(context, action.primary);
    case 'resumeNew':
      return await advance(cluster, ['switching'], { phase: 'adopted' }, resumed);
    case 'switchover':
      return await switchOver(context, action.primary);
    case 'pauseNew':
      return await changeConfig(cluster, { pause: true });
    case 'return':
      return await recordReturn(context, action.primary);
    case 'startPrimary':
      return await startPrimary(former, action.primary);
    case 'resumeFormer':
      await former.setPause(false);
      return await advance(cluster, ['returning'], { phase: 'returned' });
  }
}

/** patronictl exits with 0 also after a failure. */
async function startPrimary(former: FormerDaemon, name: string): Promise<void> {
  const printed = await former.ctl('restart', name, '--force');
  if (!/^Success/m.test(printed))
    throw new Error(
      `Patroni did not start PostgreSQL on ${name}: ${printed.trim().split('\n').at(-1)}`,
    );
}

/** The synchronous standbys come late, so that their keys outlast the leader's former daemon. */
function orderOf(
  { registry }: Snapshot,
  primary: string,
  synchronous: readonly string[],
): string[] {
  const rank = (name: string): number =>
    name === primary ? 2 : Number(synchronous.includes(name));
  const names = registry.machines.flatMap(({ name, witness }) => (witness ? [] : name));
  return names.sort((a, b) => rank(a) - rank(b));
}

async function recordSwitch(context: Context, primary: string): Promise<void> {
  const { cluster, former } = context;
  const { cluster: settings } = cluster.machine;
  const keys = keysOfMachine(cluster.machine);
  const [config, { members }] = await Promise.all([former.dynamic(), former.cluster()]);
  const synchronous = members.flatMap(({ name, role }) => (role.endsWith('_standby') ? name : []));
  const order = orderOf(await cluster.read(), primary, synchronous);
  const values = {
    ...(!settings.former?.shared_keys && {
      ...(await formerKeys(context)),
      // The former leader may still change its standbys, so only it is known to have every commit.
      [keys.sync]: encodeSync({ leader: primary, standbys: [], quorum: 0 }),
    }),
    [keys.config]: JSON.stringify(adoptedConfig(config, settings)),
  };
  const change = { phase: 'switching', order, leader: primary, config } as const;
  await advance(cluster, ['pausing'], change, () => values);
}

/** Patroni's come through its REST API, whatever its store is. Tenure has more, such as the tokens and timelines. */
async function formerKeys({ cluster: { machine }, former }: Context): Promise<Values> {
  const keys = keysOfMachine(machine);
  const { product, file: path, environment } = former.former;
  if (product === 'Patroni') {
    const history = await former.get('history', z.array(z.unknown()));
    return {
      [keys.initialize]: machine.cluster.former?.system ?? '',
      ...(history.length > 0 && { [keys.history]: JSON.stringify(history) }),
    };
  }
  const { store, namespace } = loadClient(
    { path, storeUrl: undefined, insecure: false },
    environment,
  );
  const { prefix, elected, failsafe, procedure, failover, handover } = keysOf(
    namespace,
    machine.scope,
  );
  const etcd = new EtcdAdmin(store, clock);
  const { kvs } = await etcd.read(prefix, false).finally(() => etcd.close());
  const dropped = [elected, failsafe, procedure, failover, handover];
  return Object.fromEntries(
    kvs
      .filter(({ key, leaseId }) => leaseId === null && !dropped.includes(key))
      .map(({ key, value }) => [keys.prefix + key.slice(prefix.length), value]),
  );
}

export async function findSlotProblems(
  { cluster, former, readSlots }: Context,
  snapshot: Snapshot,
  primary: string,
  stored: Tree,
): Promise<string[]> {
  const product = cluster.machine.cluster.former?.product;
  const slots = await readSlots(snapshot, primary);
  return slotProblems(slots, { product, config: former.config, stored }, snapshot);
}

/** The plan has checked the slots too, but a consumer may have stopped since. */
async function requireSlotsKept(
  context: Context,
  snapshot: Snapshot,
  primary: string,
  stored: Tree,
): Promise<void> {
  const problems = await pollUntil(
    clock,
    CONSUMERS_RETURN,
    () => findSlotProblems(context, snapshot, primary, stored),
    (found) => found.length === 0,
  );
  if (problems.length > 0)
    throw new Error(
      `${problems.join('. Also, ')}. No daemon was replaced, but automatic failover is off; to stay with Tenure, run tenurectl resume`,
    );
}

async function recordReturn(context: Context, primary: string): Promise<void> {
  const { cluster, former } = context;
  const snapshot = await cluster.read();
  const isShared = cluster.machine.cluster.former?.shared_keys === true;
  const stored = isShared ? {} : await former.storedConfig();
  // An operator may have resumed the former cluster, whose first daemon would then promote its standby.
  if (!isShared && stored.pause !== true) await former.setPause(true);
  const { phase, config: first = {} } = snapshot.registry.adoption ?? {};
  if (phase === 'adopted')
    await requireSlotsKept(context, snapshot, primary, isShared ? first : stored);
  const reports = phase === 'adopted' ? await context.askWayBack(snapshot) : [];
  const discards = needsIdleArchive(isShared ? first : stored, reports);
  if (discards && !isShared) await former.setParameter('archive_command', IDLE_ARCHIVE);
  const parameters = { postgresql: { parameters: { archive_command: IDLE_ARCHIVE } } };
  const order = orderOf(snapshot, primary, snapshot.view.sync?.standbys ?? []);
  const config = JSON.stringify({ ...overlay(first, discards ? parameters : {}), pause: true });
  const values = isShared ? { [keysOfMachine(cluster.machine).config]: config } : {};
  await advance(
    cluster,
    ['switching', 'adopted'],
    { phase: 'returning', order, done: [] },
    () => values,
  );
}

async function changeConfig(cluster: Cluster, values: Tree): Promise<void> {
  const { config: key } = keysOfMachine(cluster.machine);
  const { config } = (await cluster.read()).view;
  const isStored =
    config.kind === 'valid' &&
    (await cluster.etcd.replace(key, config.modRevision, {
      [key]: JSON.stringify({ ...config.values, ...values }),
    }));
  if (!isStored) throw new Error('the configuration was changed meanwhile');
}

/** With `synchronous_mode: on`, only a synchronous standby can be the candidate, so all become one for the switchover. */
async function switchOver(context: Context, candidate: string): Promise<void> {
  const { cluster } = context;
  const snapshot = await cluster.read();
  const config = configOf(snapshot);
  if (replicationOf(config) !== 'synchronous' || isSynchronous(candidate, snapshot.view))
    return await requestSwitchover(context, candidate);
  await changeConfig(cluster, { synchronous_node_count: snapshot.view.members.length - 1 });
  try {
    await pollUntil(clock, BECOMES_SYNCHRONOUS, async () =>
      isSynchronous(candidate, (await cluster.read()).view),
    );
    await requestSwitchover(context, candidate);
  } finally {
    await changeConfig(cluster, { synchronous_node_count: config.synchronous_node_count });
  }
}

async function requestSwitchover({ session }: Context, candidate: string): Promise<void> {
  const { leader, members } = await session.store.read();
  const member = members.find(({ name }) => name === leader?.name);
  if (member === undefined) throw new Error('the cluster has no leader');
  const body = { leader: member.name, candidate };
  const { status, text, why } = await session.members.send(
    member,
    'POST',
    'switchover',
    SWITCHOVER_MS,
    body,
  );
  if (status !== 200) throw new Error(`the switchover to ${candidate} failed: ${why || text}`);
}
