/** The plan of a rollback: what has changed under Tenure, and what the former daemon could not go on with. */

import { messageOf } from '../../../base/errors.ts';
import type { Tree } from '../../../base/objects.ts';
import { sharedBackup } from '../../../config/cluster-backup.ts';
import { changedKeys, leavesOf } from '../../../config/shared-keys.ts';
import { asksForStandbyCluster } from '../../../core/model/settings.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import type { Plan } from '../../../procedures/procedure.ts';
import { replicationOf } from '../../unused-features.ts';
import { type Context, configOf, findSlotProblems } from './actions.ts';
import { type Facts, leadingMachine, type State } from './next-step.ts';
import { nameOf } from './plan-text.ts';
import { adoptedConfig } from './settings.ts';
import { IDLE_ARCHIVE, needsIdleArchive, unknownArchives } from './way-back.ts';

export type Observed = Facts & { readonly snapshot: Snapshot };

export async function planRollback(context: Context, facts: Observed): Promise<Plan<State>> {
  const {
    cluster: { machine },
    former,
  } = context;
  const { adoption, snapshot, sharedKeys, product, machines } = facts;
  const refusal = (...problems: string[]): Plan<State> => ({ state: {}, lines: [], problems });
  if (adoption.phase !== 'adopted') return refusal();
  const stored = sharedKeys
    ? (adoption.config ?? 'it has no configuration')
    : await former.storedConfig().catch(messageOf);
  if (typeof stored === 'string')
    return refusal(`the former store must run with its keys (${stored})`);
  const present = configOf(snapshot);
  if (asksForStandbyCluster(present.standby_cluster))
    return refusal(
      `this is now a standby cluster, which ${nameOf(facts)} would promote; run tenurectl promote-cluster first`,
    );
  const reports = await context.askWayBack(snapshot);
  const leader = leadingMachine(facts, 'new');
  // Patroni trusts the leader that its /sync names, and does not always correct that key.
  const switchesOver =
    product === 'Patroni' &&
    !sharedKeys &&
    replicationOf(stored) !== 'asynchronous' &&
    leader !== adoption.leader &&
    machines.some(({ name }) => name === adoption.leader);
  const leaves = (tree: Tree): Tree => leavesOf('', { ...tree, pause: null });
  const first = adoptedConfig(stored, machine.cluster);
  const changed = changedKeys(leaves(first), leaves(present)).map((key) => key.slice(1));
  const unknown = unknownArchives(stored, reports);
  const lines = [
    `All members return to ${nameOf(facts)}, with its files and store. PostgreSQL keeps running.`,
    "Automatic failover is off while the daemons are replaced, and each member's health checks fail for a few seconds.",
    switchesOver && `First, ${adoption.leader} becomes the primary again, by a switchover.`,
    changed.length > 0 && `These settings get the former store's values: ${changed.join(', ')}.`,
    `Edits of ${machine.layout.tenure}, drains and a pause no longer apply.`,
    sharedBackup(present) !== undefined &&
      sharedBackup(stored) === undefined &&
      "Tenure's backups end. Their repository stays, but gets WAL only if the former archive_command uses it.",
    needsIdleArchive(stored, reports) &&
      `archive_mode stays on until PostgreSQL restarts. So that no WAL piles up, the former configuration gets archive_command=${IDLE_ARCHIVE}, which archives nothing. Remove it once every member has restarted.`,
    unknown.length > 0 &&
      `It is unknown whether ${unknown.join(', ')} had an archive before the adoption, because no answer came. The former configuration therefore gets no archive_command, and WAL may pile up until every member has restarted. If there was no archive, set archive_command=${IDLE_ARCHIVE} there after the rollback.`,
    `Clients must no longer use the ports ${machine.ports.primary}, ${machine.ports.replicas} and ${machine.ports.pgbouncer}, or trust only Tenure's CA.`,
  ];
  const ofMachines = reports.flatMap(({ name, problems }) =>
    problems.map((one) => `on ${name}, ${one}`),
  );
  return {
    state: { candidate: switchesOver ? adoption.leader : undefined },
    lines: lines.filter((line) => line !== false),
    problems: [
      ...ofMachines,
      ...(leader === undefined
        ? ['the cluster has no leader']
        : await findSlotProblems(context, snapshot, leader, stored)),
    ],
  };
}
