/** Refuses to start while another daemon runs under this member's name. */
import type { ClusterView } from '../core/model/model.ts';
import { formerLeases } from '../core/model/node-record.ts';
import type { Peers } from '../peers/peers.ts';
import type { NodeState } from '../state/state.ts';
import type { Identity } from '../status/status.ts';

const ANSWER_TIMEOUT_MS = 3000;

/**
 * Why this daemon must not go on, null when it may. Any HTTP answer from the address that the
 * member key of our name gives is a living twin; our own address cannot be one, as we listen there.
 */
export async function checkDuplicateName(
  cluster: ClusterView,
  peers: Pick<Peers, 'liveness'>,
  { name, apiUrl }: Pick<Identity, 'name' | 'apiUrl'>,
  { node, boot }: Pick<NodeState, 'node' | 'boot'>,
): Promise<string | null> {
  const record = cluster.members.find((member) => member.name === name);
  if (record === undefined || record.apiUrl === null || record.apiUrl === apiUrl) return null;
  // This node's earlier life, under an address that was changed since: we may answer there ourselves. After
  // another start of the machine it may be that of a copy.
  if (
    record.leaseId !== null &&
    formerLeases(node).includes(record.leaseId) &&
    node.leaseBoot === boot
  )
    return null;
  if (!(await peers.liveness(record.apiUrl, ANSWER_TIMEOUT_MS))) return null;
  return `Can't start; there is already a node named '${name}' running at ${record.apiUrl}`;
}
