import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../base/errors.ts';
import { pollUntil } from '../../base/wait.ts';
import { changedKeys, holdsSecret, sharedPostgresqlKeys } from '../../config/shared-keys.ts';
import type { ClusterView } from '../../core/model/model.ts';
import {
  checkOn,
  dependsOnMachines,
  findingsOf,
  type MemberChecks,
} from '../../peers/config-checks.ts';
import { stateOf } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Done, Session } from '../../procedures/session.ts';
import type { ConfigChange } from '../../protocol/config-check.ts';
import { awaited, overdue, type Rollout, rolloutLines } from './rollout-report.ts';

const CHECK_MS = 60_000;
const WAIT_MS = 30_000;
const POLL_MS = 250;
const UNKNOWN = 'cannot tell where the change applies';

/** @throws CtlError a member could not work with the change, and `refuse` is set */
export async function checkMembers(
  session: Session,
  view: ClusterView,
  change: ConfigChange,
  refuse: boolean,
): Promise<MemberChecks> {
  if (!dependsOnMachines(change)) return new Map();
  const asked = view.members.map(async (member) => {
    // This short request detects a dead machine within seconds, while the check itself may take much longer.
    const state = member.tenure === null ? null : await stateOf(session, member);
    const check =
      typeof state === 'string' ? state : await checkOn(session.members, member, change, CHECK_MS);
    return [member.name, check] as const;
  });
  const checks = new Map(await Promise.all(asked));
  // A hand-written configuration may give tenurectl access to etcd alone.
  const lacksLogin = [...checks.values()].some(
    (one) => typeof one === 'string' && one.includes('answered 401'),
  );
  if (refuse && lacksLogin && (await session.machineProgress?.()))
    throw new CtlError(
      'the members need a login to check this change; run it on a database machine, or with an API token. Nothing was changed.',
    );
  const faults = [...findingsOf(checks, 'rejected'), ...findingsOf(checks, 'problems')];
  if (refuse && faults.length > 0)
    throw new CtlError(`${faults.join('; ').replace(/\.$/, '')}. Nothing was changed.`);
  for (const line of [...faults, ...findingsOf(checks, 'warnings'), ...keyWarnings(change)])
    session.terminal.warn(`Warning: ${line}`);
  return checks;
}

function keyWarnings({ before, after }: ConfigChange): string[] {
  const values = sharedPostgresqlKeys(after);
  return changedKeys(sharedPostgresqlKeys(before), values).flatMap((key) => {
    if (values[key] === undefined)
      return /^postgresql\.pg_(hba|ident)$/.test(key)
        ? `without ${key}, each member keeps the rules that it has now`
        : [];
    return holdsSecret(key, values[key])
      ? `${key} seems to hold a secret, and viewers can read the dynamic configuration`
      : [];
  });
}

/** Never throws, because the change is stored, and the caller would report it as rejected. */
export async function reportRollout(
  session: Session,
  { change, checks, warned }: Required<Pick<Rollout, 'change' | 'checks' | 'warned'>>,
  quiet: boolean,
): Promise<Done> {
  const { terminal } = session;
  try {
    const rollout = await waitForRollout(session, change, checks);
    if (rollout === null) {
      terminal.warn(`Warning: ${UNKNOWN}: the configuration has been changed again`);
      return true;
    }
    const { applied, remarks } = rolloutLines({ ...rollout, warned });
    if (quiet) for (const line of remarks) terminal.warn(line);
    else for (const line of [...applied, ...remarks]) terminal.say(line);
    const late = overdue(rollout);
    if (late.length === 0) return true;
    terminal.warn(
      `Error: the change is stored, but ${late.join(', ')} did not apply it within ${WAIT_MS / 1000} s`,
    );
  } catch (error) {
    terminal.warn(`Error: the change is stored, but tenurectl ${UNKNOWN}: ${messageOf(error)}`);
  }
  return false;
}

/** Null: a later change has replaced this one. */
async function waitForRollout(
  session: Session,
  change: ConfigChange,
  checks: MemberChecks,
): Promise<Rollout | null> {
  const { clock, store } = session;
  const deadline = clock.now() + WAIT_MS;
  const view = await store.read();
  if (
    view.config.kind !== 'valid' ||
    !isDeepStrictEqual(view.config.values, JSON.parse(JSON.stringify(change.after)))
  )
    return null;
  const known = {
    change,
    checks,
    revision: view.config.modRevision,
    slots: view.status.retainSlots,
  };
  let members: Rollout['members'] = [];
  const observe = async (): Promise<Rollout> => {
    const asked = view.members.map(async (member, index) => {
      const last = members[index]?.state;
      const state =
        member.tenure === null
          ? null
          : typeof last === 'string'
            ? last
            : await stateOf(session, member);
      return { name: member.name, state };
    });
    const [answers, machines = null] = await Promise.all([
      Promise.all(asked),
      session.machineProgress?.(),
    ]);
    members = answers;
    return { ...known, members, machines };
  };
  const times = { everyMs: POLL_MS, limitMs: deadline - clock.now() };
  return await pollUntil(clock, times, observe, (rollout) => awaited(rollout).length === 0);
}
