/** Refuses to start while another daemon runs under this member's name. */
import type { ClusterView } from '../core/model/model.ts';
import { formerLeases } from '../core/model/node-record.ts';
import type { Peers } from '../peers/peers.ts';
import type { NodeState } from '../state/state.ts';
import type { Identity } from '../status/status.ts';

const ANSWER_TIMEOUT_MS = 3000;

/**
 * Returns why this daemon must exit, or null. Any HTTP answer from the address in this name's member key proves
 * a duplicate. A copied configuration file publishes this daemon's own address; from there, only an answer that
 * this daemon cannot have given counts.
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
  // The key is from a previous run with another address, at which this daemon may answer itself. After a reboot
  // the state file may belong to a cloned machine, so the address is checked.
  if (ownLease && node.leaseBoot === boot) return null;
  return (await peers.liveness(record.apiUrl, ANSWER_TIMEOUT_MS)) ? refusal : null;
}
