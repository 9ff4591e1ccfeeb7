/** `standby_cluster` of the dynamic configuration. */
import { isIPv6 } from 'node:net';
import * as z from 'zod';
import { type Address, isWildcard, parseAddress } from './address.ts';
import { boolean, optionalText, parseInteger, text } from './values.ts';

const HOSTS = 'host or host:port, or several separated by commas';
const PORTS = 'a port, or one for each host separated by commas';
const SLOT = 'up to 63 lower-case letters, digits and underscores';
const DELAY = 'milliseconds, or a number with ms, s, min, h or d';

/** Why a section without a source of WAL is refused: it would make the cluster writable. */
export const NEEDS_SOURCE =
  'a map with host, port or restore_command; or null, for a primary cluster';

function checked(allowed: string, isValid: (value: string) => boolean, description: string) {
  return optionalText(allowed)
    .refine((value) => value === undefined || isValid(value), { error: allowed })
    .meta({ description, allowed });
}

const entries = (list: string): readonly string[] => list.split(',').map((entry) => entry.trim());

function serverOf(entry: string, port: number): Address | undefined {
  const address =
    isIPv6(entry) || entry.startsWith('/') ? { host: entry, port } : parseAddress(entry, port);
  return address && !isWildcard(address.host) ? address : undefined;
}

function isPort(entry: string): boolean {
  const port = parseInteger(entry) ?? 0;
  return port >= 1 && port <= 65_535;
}

export const standbyClusterSchema = z
  .looseObject(
    {
      host: checked(
        HOSTS,
        (list) => entries(list).every((entry) => serverOf(entry, 5432) !== undefined),
        'Servers of the remote cluster. The standby leader streams from the one that is the primary.',
      ),
      port: checked(
        PORTS,
        (list) => entries(list).every(isPort),
        'Port of the hosts that name none. Default: 5432.',
      ),
      primary_slot_name: checked(
        SLOT,
        (name) => /^[a-z0-9_]{1,63}$/.test(name),
        'Replication slot on the remote primary. It must exist there. Default: none.',
      ),
      create_replica_methods: z.array(text(), { error: 'a list of names' }).optional().meta({
        description: 'Replaces postgresql.create_replica_methods in a standby cluster.',
        allowed: 'a list of names',
      }),
      restore_command: optionalText().meta({
        description: "Fetches WAL from the remote cluster's archive, on every member.",
      }),
      archive_cleanup_command: optionalText().meta({
        description:
          'Command that removes WAL from the archive at each restartpoint. It is set on every member.',
      }),
      after_drill: boolean().optional().meta({
        description:
          'Set by rejoin-site after a drill. No member archives WAL that it still has from its time as a primary.',
      }),
      recovery_min_apply_delay: checked(
        DELAY,
        (delay) => /^\d+(\.\d+)?\s*(ms|s|min|h|d)?$/.test(delay),
        'Delays replay on the standby leader.',
      ),
    },
    { error: 'a map' },
  )
  .refine(({ host = '', port = '' }) => [1, entries(host).length].includes(entries(port).length), {
    error: PORTS,
    path: ['port'],
  })
  .meta({
    description:
      'Makes this a standby cluster, which replicates from another cluster and accepts no writes. Needs host, port or restore_command. Adding it demotes a running cluster; removing it promotes the standby leader.',
  });

export type StandbySection = z.output<typeof standbyClusterSchema>;

export function remoteServers({ host, port }: StandbySection): readonly Address[] {
  if (host === undefined && port === undefined) return [];
  const ports = entries(port ?? '').map(parseInteger);
  return entries(host ?? 'localhost').flatMap(
    (entry, index) => serverOf(entry, ports[index] ?? ports[0] ?? 5432) ?? [],
  );
}
