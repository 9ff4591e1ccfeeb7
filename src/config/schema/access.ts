/** The keys of `tenure` in the dynamic configuration for the allowed client networks and the cluster's DNS names. */
import { isIP } from 'node:net';
import * as z from 'zod';
import { covers, hasHostBits, IPV4_MAPPED, networkOf } from '../../base/net/networks.ts';

/** Limits the size of pg_hba.conf and of the certificate. */
const MAX_ENTRIES = 200;
const DNS_NAME = /^(?=.{1,253}$)(\*\.(?=.+\.))?(\w[\w-]{0,62}\.)*(?!\d+$)\w[\w-]{0,62}$/;

function parseNetwork(text: string): string | null {
  // 10.0.0.5/8 may mean one client or sixteen million.
  return hasHostBits(text) || covers([IPV4_MAPPED], text) ? null : networkOf(text);
}

function parseName(text: string): string | null {
  if (isIP(text) !== 0) return networkOf(text)?.split('/')[0] ?? null;
  return DNS_NAME.test(text) ? text.toLowerCase() : null;
}

/** A list, or text with commas, as the command line gives it. */
function listOf(
  entries: string,
  parse: (text: string) => string | null,
): z.ZodType<readonly string[]> {
  const allowed = `a list of up to ${MAX_ENTRIES} ${entries}`;
  return z
    .union([z.array(z.string()), z.string()], { error: allowed })
    .transform((value, context): readonly string[] => {
      const list = typeof value === 'string' ? value.split(',') : value;
      const parsed = list.map((one) => parse(one.trim()));
      const invalid = list[parsed.indexOf(null)];
      if (invalid === undefined && list.length <= MAX_ENTRIES)
        return [...new Set(parsed.filter((one) => one !== null))];
      const cause =
        invalid === undefined ? '' : `, but not ${JSON.stringify(invalid.slice(0, 80))}`;
      context.addIssue({ code: 'custom', message: allowed + cause });
      return z.NEVER;
    })
    .meta({ allowed });
}

export const accessSettings = {
  client_networks: listOf(
    'IP addresses or networks without host bits, such as 10.1.0.0/16',
    parseNetwork,
  )
    .optional()
    .meta({
      description:
        "The clients that may connect to PostgreSQL, HAProxy and PgBouncer, besides the cluster's machines. An empty list admits only the machines. Needs a cluster of tenurectl init, which sets the private networks. Default: any address.",
    }),
  dns_names: listOf('DNS names or IP addresses, such as db.example.com', parseName)
    .optional()
    .meta({
      description:
        'Further names in the certificates of PostgreSQL and PgBouncer, for clients with sslmode=verify-full. Needs a cluster of tenurectl init.',
    }),
};

export type AccessKey = keyof typeof accessSettings;
