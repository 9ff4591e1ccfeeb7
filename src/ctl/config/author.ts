/** The author that the configuration history names for a command. */
import { hostname } from 'node:os';
import { INVOKING_USER } from '../../base/users/account.ts';
import type { ConfigAuthor } from '../../protocol/config-history.ts';

export function commandAuthor(command: string): ConfigAuthor {
  return { user: INVOKING_USER, from: hostname(), via: `tenurectl ${command}` };
}
