/** `pause` and `resume`. They use the REST API so that the daemon's checks apply. */
import { pollUntil } from '../base/wait.ts';
import { isPaused } from '../core/model/cluster.ts';
import type { ClusterView } from '../core/model/model.ts';
import { membersNotFollowingPause } from '../core/operations/pause-result.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Done, Session } from '../procedures/session.ts';
import { outcomeOfWrite } from '../store/unconfirmed-write.ts';
import { leaderFirst } from './member-selection.ts';
import { isUnconfirmed } from './refusals.ts';

const DEFAULT_LOOP_WAIT_S = 10;
/** A member asks etcd for up to its retry_timeout before it answers, ms. */
const ANSWER_MS = 15_000;
const POLL_MS = 1000;

/** @param wait wait until every member has applied the change */
export async function setPause(session: Session, paused: boolean, wait: boolean): Promise<Done> {
  const { members, store, terminal } = session;
  const view = await store.read();
  if (isPaused(view) === paused)
    throw new CtlError(`Cluster is ${paused ? 'already' : 'not'} paused`);
  for (const member of leaderFirst(view)) {
    const answer = await members
      .send(member, 'PATCH', 'config', ANSWER_MS, { pause: paused || null })
      .catch((error: Error) => error);
    if (answer instanceof Error) {
      terminal.warn(`Member ${member.name} is not accessible: ${answer.message}`);
      continue;
    }
    const { status, text } = answer;
    if (isUnconfirmed(answer)) {
      const look = async (): Promise<true | undefined> =>
        isPaused(await store.read()) === paused || undefined;
      await outcomeOfWrite(session.clock, answer.why, look, 'tenurectl list');
    } else if (status !== 200) {
      const what = paused ? 'pause' : 'resume';
      terminal.say(`Failed: ${what} cluster management status code=${status}, (${text})`);
      return false;
    }
    if (wait && !(await untilRecognised(session, paused, view))) return false;
    terminal.say(`Success: cluster management is ${paused ? 'paused' : 'resumed'}`);
    return true;
  }
  throw new CtlError('Can not find accessible cluster member');
}

async function untilRecognised(
  { clock, store, terminal }: Session,
  paused: boolean,
  before: ClusterView,
): Promise<Done> {
  const what = paused ? 'pause' : 'resume';
  terminal.say(`'${what}' request sent, waiting until it is recognized by all nodes`);
  const configured = before.config.kind === 'valid' ? Number(before.config.values.loop_wait) : 0;
  const loopWait = configured || DEFAULT_LOOP_WAIT_S;
  const readLate = async (): Promise<string[]> => {
    // The change is already stored, so a failed read does not fail the command.
    return membersNotFollowingPause(await store.read().catch(() => before), paused);
  };
  const times = { everyMs: POLL_MS, limitMs: (loopWait + 1) * 1000 };
  const late = await pollUntil(clock, times, readLate, (names) => names.length === 0);
  if (late.length > 0)
    terminal.say(
      `${late.join(', ')} members didn't recognized ${what} state after ${loopWait} seconds`,
    );
  return late.length === 0;
}
