/** Warnings about a change that takes servers from the clients of an adopted cluster. Pure. */
import { accessList } from '../../config/access.ts';
import type { ConfigChange } from '../../protocol/config-check.ts';
import { QUORUM_CHECKS, replicationOf } from '../unused-features.ts';

/** The health checks that pass only in one mode. */
const OWN_CHECK = { synchronous: '/sync', quorum: '/quorum' } as const;

export function lostServerWarnings({ before, after }: ConfigChange): string[] {
  const [from, to] = [replicationOf(before), replicationOf(after)];
  const warnings: string[] = [];
  if (from !== to && to === 'quorum') warnings.push(QUORUM_CHECKS);
  else if (from !== to && from !== 'asynchronous')
    warnings.push(
      `with ${to} replication, the health check ${OWN_CHECK[from]} answers 503 on every member; first let your load balancer check /replica`,
    );
  if (
    accessList(before, 'client_networks') !== null &&
    accessList(after, 'client_networks') === null
  )
    warnings.push(
      "without tenure.client_networks, Tenure's HAProxy and PgBouncer admit only the machines of an adopted cluster; their other clients cannot connect again",
    );
  return warnings;
}
