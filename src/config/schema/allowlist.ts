/** `restapi.allowlist`: addresses, networks and host names. */
import { isIP } from 'node:net';
import * as z from 'zod';

const HOST_NAME = /^(?![\d.]+$)\w[\w.-]{0,252}$/;

export function allowlist() {
  const allowed = 'a list of IP addresses, host names and networks, such as 10.0.0.0/8';
  const entry = z.string({ error: allowed }).transform((value, context): string => {
    const parsed = parseEntry(value.trim());
    if (parsed === null) context.addIssue({ code: 'custom', message: allowed });
    return parsed ?? z.NEVER;
  });
  return z.array(entry, { error: allowed }).meta({ allowed });
}

/** A netmask becomes the length of the prefix. Null: not an entry. */
function parseEntry(entry: string): string | null {
  const [host = '', mask, ...more] = entry.split('/');
  const version = isIP(host);
  if (mask === undefined) return version !== 0 || HOST_NAME.test(host) ? host : null;
  const bits = /^\d+$/.test(mask) ? Number(mask) : version === 4 ? prefixLength(mask) : null;
  if (version === 0 || bits === null || more.length > 0) return null;
  return bits <= (version === 4 ? 32 : 128) ? `${host}/${bits}` : null;
}

function prefixLength(netmask: string): number | null {
  if (isIP(netmask) !== 4) return null;
  const octets = netmask.split('.').map((octet) => Number(octet).toString(2).padStart(8, '0'));
  return /^(1*)0*$/.exec(octets.join(''))?.[1]?.length ?? null;
}
