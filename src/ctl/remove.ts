/** `remove`: deletes all keys of a cluster from etcd, after confirmation. */
import { CtlError } from '../procedures/errors.ts';
import type { Session } from '../procedures/session.ts';
import type { Format } from './formats.ts';
import { printMembers } from './member-table.ts';

const AWARE = 'Yes I am aware';

export async function remove(session: Session, format: Format): Promise<void> {
  const { scope, store, terminal } = session;
  const view = await store.read();
  printMembers(session, view, format);
  if ((await terminal.ask('Please confirm the cluster name to remove')) !== scope)
    throw new CtlError('Cluster names specified do not match');
  const warning = `You are about to remove all information in DCS for ${scope}, please type: "${AWARE}"`;
  if ((await terminal.ask(warning)) !== AWARE)
    throw new CtlError(`You did not exactly type "${AWARE}"`);
  const leader = view.leader?.name;
  if (leader) {
    const healthy = 'This cluster currently is healthy. Please specify the leader name to continue';
    if ((await terminal.ask(healthy)) !== leader)
      throw new CtlError('You did not specify the current leader of the cluster');
  }
  // The cluster may have come up while the questions were open.
  const present = (await store.read()).leader?.name;
  if (present && present !== leader)
    throw new CtlError(
      `${present} has become the leader since the list above. Nothing was removed; to remove the cluster anyway, run this command again`,
    );
  await store.removeCluster();
}
