/** The keys with which the new etcd begins. Pure. */
import type { Tree } from '../../../base/objects.ts';
import { systemOf } from '../../../core/situation.ts';
import { recordedTimeline } from '../../../core/timeline/reservations.ts';
import { NAMESPACE } from '../../../machines/cluster.ts';
import { replaceAddresses } from '../../../machines/recovery/addresses.ts';
import {
  KEPT_NOTICES,
  type Notice,
  noticesIn,
  type Signed,
} from '../../../machines/recovery/notice.ts';
import {
  type Registry,
  sha256,
  vacated,
  withMachine,
  withoutMachine,
} from '../../../machines/registry.ts';
import { STOPPED_SECTION } from '../../../machines/sites/link-keys.ts';
import { encodeFailover, encodeStatus } from '../../../store/codec/codecs.ts';
import { drainedKey } from '../../../store/codec/drained-keys.ts';
import { keysOf } from '../../../store/codec/keys.ts';
import { encodeReservations } from '../../../store/codec/tenure-keys.ts';
import { endsProcedure, newRestore, newUpgrade } from './open-changes.ts';
import { mayHaveConsumersAhead, type Plan } from './plan-text.ts';

/** The lost machines may have been promoted unseen, or may be when they return (rule S6). */
const SKIPPED_TIMELINES = 10;

export function noticeOf({ own, survivors, lost }: Plan, now: number): Notice {
  const earlier = survivors.flatMap(({ recoveredAt, hold }) => [recoveredAt, hold?.time ?? 0]);
  return {
    time: Math.max(now, Math.max(...earlier) + 1),
    primary: { name: own.name, address: own.address },
    kept: survivors.map(({ request, former, address }) => ({
      id: sha256(request),
      former,
      address,
    })),
    lost: lost.map(({ id, address }) => ({ id, address })),
  };
}

/** As in a manual failover, the named member is promoted whatever it may lack. */
export const failoverTo = (candidate: string): string =>
  encodeFailover({ leader: null, candidate, scheduledAt: null });

/** The other site has taken over, so this one must not accept a write. */
export const asStandbySite = (config: Tree): Tree => ({
  ...config,
  standby_cluster: STOPPED_SECTION,
});

/** Every key is kept, also one that this release does not know, except those about the lost leadership. */
export function newKeys(plan: Plan, notice: Signed): Record<string, string> {
  const { scope, own, survivors, lost, view, data } = plan;
  const keys = keysOf(NAMESPACE, scope);
  const upgrade = newUpgrade(plan);
  const dropped = [
    ...[keys.leader, keys.elected, keys.sync, keys.failsafe, keys.handover, keys.floor],
    ...[keys.unconfirmed, keys.bootstrap],
    ...lost.map(({ name }) => drainedKey(keys, name)),
    ...(view.upgrade && !upgrade ? [keys.upgrade] : []),
    ...(endsProcedure(plan) ? [keys.procedure] : []),
  ];
  const kept = Object.entries(plan.keys?.values ?? {}).filter(([key]) => !dropped.includes(key));
  const { pause: _pause, ...settings } = view.config.kind === 'valid' ? view.config.values : {};
  const config = plan.otherSite?.kind === 'replaced' ? asStandbySite(settings) : settings;
  const registry = newRegistry(plan, notice);
  return {
    ...Object.fromEntries(kept),
    ...(systemOf(view) !== data.system && { [keys.initialize]: data.system }),
    ...(upgrade && { [keys.upgrade]: JSON.stringify(upgrade) }),
    ...(view.restore && { [keys.restore]: JSON.stringify(newRestore(plan)) }),
    ...(mayHaveConsumersAhead(plan) && { [keys.status]: newStatus(plan) }),
    [keys.config]: replaceAddresses(JSON.stringify(config), survivors),
    [keys.timeline]: newReservations(plan),
    [keys.failover]: failoverTo(own.name),
    // Keeps the member a standby until the command has seen it replay the archive.
    [drainedKey(keys, own.name)]: JSON.stringify({ recovering: true }),
    [keys.machines]: JSON.stringify(registry),
    [keys.removed]: JSON.stringify(vacated(registry, 'name')),
  };
}

/**
 * A consumer may have read from a later primary than `/status` knows. Without that key's assurances, the promotion
 * records a fork for each logical slot, and a missing one is not created again.
 */
function newStatus({ view: { status }, settings: { logicalSlots = [] } }: Plan): string {
  const known = { failoverSlots: [], forks: {}, ...status.logical };
  return encodeStatus({
    optime: status.optime ?? 0,
    slots: { ...Object.fromEntries(logicalSlots.map(({ name }) => [name, 0])), ...status.slots },
    retainSlots: status.retainSlots,
    logical: { ...known, primary: '', synchronous: false, standbySlots: {} },
  });
}

function newReservations({ view, data, archive, verdict, own, settings }: Plan): string {
  const claims = view.timelines?.claims ?? [];
  const known = Math.max(recordedTimeline(view) ?? 0, data.timeline, archive?.timeline ?? 0);
  const used = known + (verdict.holdsAll === 'yes' ? 0 : SKIPPED_TIMELINES);
  const isNeeded = used > (claims.at(-1)?.[0] ?? 0) && !settings.standbyCluster;
  return encodeReservations(isNeeded ? [...claims, [used, own.name]] : claims);
}

function newRegistry({ registry: before, survivors }: Plan, notice: Signed): Registry {
  const survivorOf = (name: string) => survivors.find((one) => one.name === name);
  const left = before.machines
    .filter(({ name }) => !survivorOf(name))
    .reduce(withoutMachine, before);
  const machines = left.machines.map(({ etcdFailed: _failed, ...entry }) => ({
    ...entry,
    address: survivorOf(entry.name)?.address ?? entry.address,
  }));
  const recoveries = [...noticesIn(before), notice].slice(-KEPT_NOTICES);
  return survivors
    .filter(({ name }) => !machines.some((one) => one.name === name))
    .reduce<Registry>(withMachine, { ...left, machines, recoveries });
}
