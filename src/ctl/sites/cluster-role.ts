/** `demote-cluster` and `promote-cluster`. Each changes one cluster; promote.ts adds the checks of a linked site. */

import { messageOf } from '../../base/errors.ts';
import { pollUntil } from '../../base/wait.ts';
import { isPaused } from '../../core/model/cluster.ts';
import type { ClusterView, Member } from '../../core/model/model.ts';
import { stateOf } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import { membersOf } from '../member-selection.ts';
import { printMembers } from '../member-table.ts';
import { timestamp } from '../status-commands.ts';
import { knownLogicalSlots } from './logical-slots.ts';
import { isStandby } from './site.ts';

/** A member may wait retry_timeout for etcd before it answers. */
const ANSWER_MS = 15_000;
const POLL_MS = 1000;
const GIVE_UP_MINUTES = 10;

export interface RemoteOptions {
  readonly host?: string;
  readonly port?: number;
  readonly restoreCommand?: string;
  readonly primarySlotName?: string;
}

type Section = Readonly<Record<string, unknown>>;

const DEMOTE = { verb: 'demote', noun: 'demotion', role: 'standby_leader', standby: true } as const;
const PROMOTE = { verb: 'promote', noun: 'promotion', role: 'primary', standby: false } as const;
type Change = typeof DEMOTE | typeof PROMOTE;

/** The `standby_cluster` section of the dynamic configuration. */
export function sectionOf({ host, port, primarySlotName, restoreCommand }: RemoteOptions): Section {
  return {
    ...(host && { host }),
    ...(port && { port }),
    ...(primarySlotName && { primary_slot_name: primarySlotName }),
    ...(restoreCommand && { restore_command: restoreCommand }),
  };
}

export async function demoteCluster(
  session: Session,
  options: RemoteOptions & { readonly force: boolean },
): Promise<void> {
  if (!(options.host || options.port || options.restoreCommand))
    throw new CtlError('At least --host, --port or --restore-command should be specified');
  await changeRole(session, sectionOf(options), options.force);
}

/** Without a link, Tenure cannot stop the remote primary. The operator chooses two primaries only knowingly. */
export async function promoteCluster(session: Session, force: boolean): Promise<void> {
  const [leader] = membersOf(await session.store.read(), 'leader');
  const lines =
    leader?.role === 'standby_leader' && leader.replicationState === 'streaming'
      ? [
          `${leader.name} still streams from the remote cluster, and this command does not stop a primary there. Both clusters may then accept writes. To move the primary instead, use tenurectl switchover-site.`,
        ]
      : [];
  await changeRole(session, null, force, { lines });
}

/**
 * Shows the plan, asks for confirmation, changes `standby_cluster`, and waits until the leader has its new role.
 * @param section the new `standby_cluster`; null promotes the cluster
 * @param plan further lines to show. If it has `apply`, that writes the change, and no daemon is asked to.
 */
export async function changeRole(
  session: Session,
  section: Section | null,
  force: boolean,
  plan: { readonly lines: readonly string[]; apply?(): Promise<void> } = { lines: [] },
): Promise<void> {
  const { scope, store, terminal } = session;
  const change = section === null ? PROMOTE : DEMOTE;
  const { verb, noun } = change;
  const view = await store.read();
  const [leader] = membersOf(view, 'leader');
  // A site has no leader while rejoin-site clones it. It can still be promoted: its members then start with their
  // former data.
  const isCloned = change === PROMOTE && view.otherSite?.copy !== undefined;
  const asked = leader ?? (isCloned ? view.members[0] : undefined);
  if (asked === undefined) throw new CtlError(`Cluster has no leader, ${noun} is not possible`);
  // The opposite change may be configured but not carried out yet.
  if (leader?.role === change.role && isStandby(view) === change.standby)
    throw new CtlError('Cluster is already in the required state');
  if (isPaused(view) && leader?.role !== change.role)
    throw new CtlError(`Cluster is paused, ${noun} is not possible; run tenurectl resume first`);
  terminal.say('Current cluster topology');
  printMembers(session, view);
  const slots = knownLogicalSlots(view).join(', ');
  if (slots !== '')
    terminal.warn(
      `Warning: the logical slots (${slots}) do not keep their positions through a ${noun}; their consumers must resynchronize`,
    );
  for (const line of plan.lines) terminal.say(line);
  if (!force && !(await terminal.confirm(`Are you sure you want to ${verb} ${scope} cluster?`)))
    throw new CtlError(`Aborted cluster ${noun}`);
  await (plan.apply?.() ?? patchSection(session, asked, section, verb));
  printMembers(session, await untilChanged(session, change, asked.name));
}

async function patchSection(
  { members, scope }: Session,
  asked: Member,
  section: Section | null,
  verb: string,
): Promise<void> {
  const failed = `Failed to ${verb} ${scope} cluster`;
  const { status, text } = await members
    .send(asked, 'PATCH', 'config', ANSWER_MS, { standby_cluster: section })
    .catch((error: unknown) => {
      throw new CtlError(`${failed}: ${messageOf(error)}`);
    });
  if (status !== 200)
    throw new CtlError(`${failed}: /config PATCH status code=${status}, (${text})`);
}

async function untilChanged(
  session: Session,
  change: Change,
  formerLeader: string,
): Promise<ClusterView> {
  const { clock, store, terminal } = session;
  let lastMark = '';
  const observe = async (onProgress: () => void): Promise<ClusterView | string> => {
    const view = await store.read().catch(messageOf);
    if (typeof view === 'string') {
      terminal.warn(`Warning: ${view}`);
      return view;
    }
    const pending = progressOf(view, change, formerLeader);
    const time = timestamp(clock.wall()).slice(0, 19);
    terminal.say(`${time} ${pending ?? `cluster is successfully ${change.verb}d`}`);
    // A promotion first replays all WAL, which may take long.
    const mark = `${pending} ${membersOf(view, 'leader')[0]?.replayLsn}`;
    if (mark !== lastMark) onProgress();
    lastMark = mark;
    return view;
  };
  const isChanged = (view: ClusterView | string): view is ClusterView =>
    typeof view !== 'string' && progressOf(view, change, formerLeader) === null;
  const times = { everyMs: POLL_MS, limitMs: GIVE_UP_MINUTES * 60_000 };
  const last = await pollUntil(clock, times, observe, isChanged);
  if (isChanged(last)) return last;
  throw new CtlError(
    `the ${change.noun} has made no progress for ${GIVE_UP_MINUTES} minutes: ${await causeOf(session, last)}. It stays configured, and the daemons continue it`,
  );
}

async function causeOf(session: Session, view: ClusterView | string): Promise<string> {
  if (typeof view === 'string') return view;
  const [leader] = membersOf(view, 'leader');
  if (leader === undefined) return 'the cluster has no leader; see tenurectl why';
  const state = await stateOf(session, leader);
  return `${leader.name}: ${typeof state === 'string' ? state : (state.tenure?.why ?? leader.state)}`;
}

/** Null: the change is complete. @throws CtlError it was undone */
function progressOf(view: ClusterView, change: Change, formerLeader: string): string | null {
  if (isStandby(view) !== change.standby)
    throw new CtlError(`the ${change.noun} was cancelled by another change of standby_cluster`);
  const [leader] = membersOf(view, 'leader');
  const former = change.standby
    ? view.members.find(({ name }) => name === formerLeader)
    : undefined;
  const running = [leader, former ?? leader].every((member) => member?.state === 'running');
  if (leader?.role === change.role && running) return null;
  return [
    `cluster is unlocked: ${view.leader === null ? 'True' : 'False'}`,
    `leader role: ${leader?.role ?? 'None'}`,
    `leader state: ${leader?.state ?? 'None'}`,
    ...(leader && former && former !== leader ? [`previous leader state: ${former.state}`] : []),
  ].join(', ');
}
