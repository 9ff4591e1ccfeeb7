/** Refuses to start while another daemon runs under this member's name. */
import type { ClusterView } from '../core/model/model.ts';
import { formerLeases } from '../core/model/node-record.ts';
import type { Peers } from '../peers/peers.ts';
import type { NodeState } from '../state/state.ts';
import type { Identity } from '../status/status.ts';

const ANSWER_TIMEOUT_MS = 3000;

/**
 * Why this daemon must not go on, null when it may. Any HTTP answer from the address that the
 * member key of our name gives is a running duplicate. At our own address, which a copied file publishes too,
 * only an answer that this daemon cannot have given counts.
 * @param withoutServer no PostgreSQL runs here, and this daemon's REST API shows none
 */
export async function checkDuplicateName(
  cluster: ClusterView,
  peers: Pick<Peers, 'liveness' | 'ask'>,
  { name, apiUrl }: Pick<Identity, 'name' | 'apiUrl'>,
  { node, boot }: Pick<NodeState, 'node' | 'boot'>,
  withoutServer = false,
): Promise<string | null> {
  const record = cluster.members.find((member) => member.name === name);
  if (record === undefined || record.apiUrl === null) return null;
  const refusal = `Can't start; there is already a node named '${name}' running at ${record.apiUrl}`;
  const ownLease = record.leaseId !== null && formerLeases(node).includes(record.leaseId);
  if (record.apiUrl === apiUrl) {
    if (ownLease || !withoutServer) return null;
    const [peer] = await peers.ask([record], ANSWER_TIMEOUT_MS);
    return peer?.answer.known ? refusal : null;
  }
  // This node's earlier life, under an address that was changed since: we may answer there ourselves. After
  // another start of the machine it may be that of a copy.
  if (ownLease && node.leaseBoot === boot) return null;
  return (await peers.liveness(record.apiUrl, ANSWER_TIMEOUT_MS)) ? refusal : null;
}
