import type { WriteContext } from '../route.ts';

/** Names the sender of a request for the failover history. The part that the daemon has verified comes first. */
export function requesterOf({ caller, login }: Pick<WriteContext, 'caller' | 'login'>): string {
  const { commonName, address, ctlUser } = caller;
  const name = login?.user ?? (commonName ? `certificate:${commonName}` : 'an anonymous caller');
  const tool = ctlUser ? ` (tenurectl run by ${ctlUser})` : '';
  return `${name} at ${address.replace(/^::ffff:(?=\d+\.)/i, '')}${tool}`;
}
