/** Decodes the keys of a cluster that `tenurectl init` set up. */

import { isObject, valueAt } from '../../base/objects.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { KeyValue } from '../keyvalue.ts';
import type { Report } from './problems.ts';

export function decodeRemoved(
  kv: KeyValue | undefined,
  report: Report,
): Pick<ClusterView, 'removedMembers'> {
  if (kv === undefined) return {};
  const names = parseJson(kv.value);
  if (Array.isArray(names) && names.every((name) => typeof name === 'string'))
    return { removedMembers: names };
  report(kv.value, 'a JSON list of member names');
  return {};
}

export function decodeMachines(
  kv: KeyValue | undefined,
): Pick<
  ClusterView,
  'machineAddresses' | 'databaseMachines' | 'adoption' | 'mayReturnToPatroni' | 'otherSite'
> {
  const registry = kv && parseJson(kv.value);
  if (!isObject(registry) || !Array.isArray(registry.machines)) return {};
  const others = valueAt(registry, ['site', 'other', 'machines']);
  const addresses = [...registry.machines, ...(Array.isArray(others) ? others : [])]
    .filter(isObject)
    .flatMap((one) => [one.address, one.sources]);
  const databaseMachines = registry.machines
    .filter(isObject)
    .flatMap(({ name, address, witness }) =>
      typeof name === 'string' && typeof address === 'string' && !witness ? { name, address } : [],
    );
  return {
    machineAddresses: addresses.flat().filter((one) => typeof one === 'string'),
    ...(isObject(registry.adoption) && {
      adoption: registry.adoption.phase === 'finished' ? 'finished' : 'open',
      ...(registry.adoption.phase !== 'finished' &&
        registry.adoption.product !== 'Tenure' && { mayReturnToPatroni: true }),
    }),
    ...(databaseMachines.length > 0 && { databaseMachines }),
    ...decodeSite(registry.site),
  };
}

function decodeSite(site: unknown): Pick<ClusterView, 'otherSite'> {
  const [scope, copy] = [valueAt(site, ['other', 'scope']), valueAt(site, ['copy'])];
  if (typeof scope !== 'string') return {};
  const { id, system, version, members, binDir, deleteFirst } = isObject(copy)
    ? copy
    : ({} as Record<string, unknown>);
  const isCopy =
    typeof id === 'string' &&
    typeof system === 'string' &&
    typeof version === 'number' &&
    Array.isArray(members);
  const options = {
    ...(typeof binDir === 'string' && { binDir }),
    ...(deleteFirst === true && { deleteFirst: true as const }),
  };
  const [isFirst, used] = [valueAt(site, ['isFirst']), valueAt(site, ['otherTimeline'])];
  const usedThere = Number.isSafeInteger(used) ? Number(used) : 0;
  return {
    otherSite: {
      scope,
      ...(isCopy && { copy: { id, system, version, members, ...options } }),
      ...(typeof isFirst === 'boolean' && { timelines: { isFirst, usedThere } }),
    },
  };
}
