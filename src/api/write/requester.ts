/** Names the sender of a request for the histories. The part that the daemon has verified comes first. */

import { unmapped } from '../../base/net/networks.ts';
import type { ConfigAuthor } from '../../protocol/config-history.ts';
import type { WriteContext } from '../route.ts';

type Sender = Pick<WriteContext, 'caller' | 'login'>;

function partsOf({ caller, login }: Sender): Record<'name' | 'address' | 'tool', string> {
  const { commonName, address, ctlUser } = caller;
  return {
    name: login?.user ?? (commonName ? `certificate:${commonName}` : 'an anonymous caller'),
    address: unmapped(address),
    tool: ctlUser ? ` (tenurectl run by ${ctlUser})` : '',
  };
}

export function requesterOf(sender: Sender): string {
  const { name, address, tool } = partsOf(sender);
  return `${name} at ${address}${tool}`;
}

export function configAuthorOf(context: WriteContext, request: string): ConfigAuthor {
  const { name, address, tool } = partsOf(context);
  return { user: name + tool, from: address, via: `${request} on ${context.snapshot().name}` };
}
