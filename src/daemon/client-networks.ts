/** Which addresses this member's PostgreSQL admits under `tenure.client_networks`. */
import { isIPv4 } from 'node:net';
import * as z from 'zod';
import { decodeJson } from '../base/json-file.ts';
import { accessListOf, LOOPBACK, machineNetworks } from '../config/access.ts';
import type { ClusterView } from '../core/model/model.ts';

export interface Restriction {
  readonly clients: readonly string[];
  readonly machines: readonly string[];
}

/** @param text the state file, which keeps the restriction over a restart without etcd */
export function parseRestriction(text: string | null): Restriction | null {
  const schema = z.object({ clients: z.array(z.string()), machines: z.array(z.string()) });
  return decodeJson(text, schema) ?? null;
}

/**
 * Null: there is none. What etcd has lost stays as it was. A cluster that never had a registry is not restricted,
 * because the addresses of its proxies and standbys are unknown.
 */
export function nextRestriction(before: Restriction | null, view: ClusterView): Restriction | null {
  const listed = accessListOf(view, 'client_networks');
  const clients = listed === undefined ? before?.clients : listed;
  const kept = view.machineAddresses === undefined ? before?.machines : [];
  if (!clients || kept === undefined) return null;
  return { clients, machines: [...new Set([...kept, ...machineNetworks(view)])].sort() };
}

/** Admitting ::1 takes 128 rules, so it is left out where PostgreSQL cannot be reached there. */
export function admittedNetworks(
  { clients, machines }: Restriction,
  listenHosts: readonly string[],
): string[] {
  const loopback = LOOPBACK.filter(
    (one) => !one.includes(':') || !listenHosts.every((host) => isIPv4(host)),
  );
  return [...new Set([...clients, ...machines, ...loopback])];
}
