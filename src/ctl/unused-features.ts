/** What a new cluster of `init` has or offers, and an older or adopted one may not use yet. Pure. */
import { type Tree, valueAt } from '../base/objects.ts';
import { sudo } from '../base/system-commands.ts';
import { readDynamic } from '../config/dynamic.ts';
import { parseBoolean, parseDuration } from '../config/schema/values.ts';
import { FAST_FAILOVER, READ_SETTINGS } from '../machines/daemon/config.ts';

const edit = (...settings: readonly string[]): string =>
  sudo(`tenurectl edit-config ${settings.map((one) => `-s ${one}`).join(' ')}`);

const TAKEOVER = edit(
  'synchronous_mode=quorum',
  ...Object.entries(FAST_FAILOVER).map(([key, value]) => `tenure.${key}=${value}`),
);

/** A load balancer from before the adoption may use these checks, and each mode answers only some of them. */
export const QUORUM_CHECKS =
  'in quorum mode, the health checks /async and /sync answer 503 on every standby that can confirm commits; first let your load balancer check /replica';

/** The mode that is written, which is how Patroni reads it. */
export function replicationOf({
  synchronous_mode: mode,
}: Tree): 'quorum' | 'synchronous' | 'asynchronous' {
  if (String(mode).toLowerCase() === 'quorum') return 'quorum';
  return parseBoolean(mode) ? 'synchronous' : 'asynchronous';
}

/** Whether commits wait for no standby, once Tenure alone manages the cluster. */
export const isAsynchronous = (dynamic: Tree): boolean =>
  dynamic.synchronous_mode != null && replicationOf(dynamic) === 'asynchronous';

/** Undefined: a failover waits for the lease. */
function takeoverMs(dynamic: Tree): number | undefined {
  const after = valueAt(dynamic, ['tenure', 'takeover_after']);
  return (!isAsynchronous(dynamic) && parseDuration(after)) || undefined;
}

const checksNote = (dynamic: Tree): string =>
  replicationOf(dynamic) === 'quorum' ? '' : `\n    Note: ${QUORUM_CHECKS}.`;

/** For an open adoption, in which only a written mode applies. */
export function failoverOffer(dynamic: Tree): string {
  const afterMs = takeoverMs(dynamic);
  if (afterMs !== undefined && replicationOf(dynamic) !== 'asynchronous')
    return `If the primary's machine is lost, a failover takes about ${Math.ceil(afterMs / 1000) + 1} s.`;
  const ttl = (readDynamic(dynamic).values.ttl ?? 30_000) / 1000;
  const cost = isAsynchronous(dynamic) ? 'each commit waits for one standby, and ' : '';
  const until = isAsynchronous(dynamic) ? '' : ' until the adoption is finished';
  const loss =
    replicationOf(dynamic) === 'asynchronous' ? `, and can lose the last commits${until}` : '';
  return `If the primary's machine is lost, a failover takes up to ${ttl} s${loss}.
In quorum mode with takeover it takes about 2 s, and loses no commit that waited for a standby.
In return, ${cost}a primary that is unreachable for a second is replaced. To turn it on:
  ${TAKEOVER}${checksNote(dynamic)}`;
}

/**
 * An operator who has set a key to false is not asked again.
 * @param hasMachines `init` and `join` have set it up, so it has Tenure's HAProxy
 */
export function unusedDefaults(dynamic: Tree, hasMachines: boolean): string[] {
  const setting = (key: string): unknown => valueAt(dynamic, ['tenure', key]);
  return [
    dynamic.failsafe_mode === undefined &&
      `A primary that outlasts an outage of etcd: ${edit('failsafe_mode=true')}`,
    hasMachines &&
      Object.keys(READ_SETTINGS).every((key) => setting(key) === undefined) &&
      `Reads that use all current standbys, or else the primary: ${edit(...Object.entries(READ_SETTINGS).map(([key, value]) => `tenure.${key}=${value}`))}`,
  ].filter((line) => line !== false);
}

/** @param hasBackups from the file or from `/config` */
export function unusedFeatures(dynamic: Tree, hasBackups: boolean): string[] {
  const setting = (key: string): unknown => valueAt(dynamic, ['tenure', key]);
  return [
    takeoverMs(dynamic) === undefined && `Failover in about 2 s: ${TAKEOVER}${checksNote(dynamic)}`,
    !hasBackups &&
      'Scheduled and verified backups, also in your present stanza: docs/guide/backups.md',
    setting('pgbouncer') === undefined &&
      `PgBouncer, which holds queries during a switchover: ${edit('tenure.pgbouncer=true')}`,
    setting('client_networks') === undefined &&
      "Clients on Tenure's own ports, which follow a failover at once: set tenure.client_networks, as in docs/guide/connecting.md",
  ].filter((line) => line !== false);
}
