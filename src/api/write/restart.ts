/**
 * The requests that concern only this member (C-3.6): `POST /restart`, `DELETE /restart`, `POST /reinitialize` and
 * `POST /reload`.
 */
import { z } from 'zod';
import { within } from '../../base/clock.ts';
import { unfinished } from '../../core/model/member-state.ts';
import type { RestartFilter } from '../../core/model/model.ts';
import { textOf } from '../../core/model/text.ts';
import { type Operator, type Reply, reply, settingsNow, withReason } from '../operator.ts';
import { type Fields, firstIssue, withSchema } from '../route.ts';
import { checkSchedule, instantOf, Timestamp } from './schedule.ts';

/** How long the HA loop may take to decide on a request. A cancelled job has to finish first. */
const DECISION_MS = 60_000;
/** How long to wait for etcd. A restart reads it only to learn whether the cluster is paused. */
const STORE_MS = 1000;
const ROLES = ['primary', 'standby_leader', 'replica'] as const;

const RestartBody = z
  .strictObject({
    schedule: Timestamp.transform(instantOf),
    role: z
      .enum(ROLES, 'PostgreSQL role should be either primary, standby_leader, or replica')
      .describe('Restart only if the node has this role.'),
    postgres_version: z
      .unknown()
      .meta({ type: 'string', description: 'Restart only if PostgreSQL is older, such as 15.4.' })
      .transform((value, context) => {
        const version = parseVersion(textOf(value));
        if (typeof version === 'number') return version;
        context.addIssue(version);
        return z.NEVER;
      }),
    timeout: z
      .unknown()
      .meta({ type: ['number', 'string'], description: 'Seconds, or a time such as 2min.' })
      .transform(parseSeconds)
      .pipe(
        z.custom<number>((ms) => ms !== null, 'Timeout should be a positive number of seconds'),
      ),
    restart_pending: z
      .unknown()
      .describe('If present, with any value: restart only if a setting requires it.'),
  })
  .partial();

const Flag = z.unknown().meta({ type: 'boolean' }).transform(isYes).optional();

const ReinitializeBody = z.object({
  force: Flag.describe('Cancel the job in progress.'),
  from_leader: Flag.describe('Clone from the leader, even if a member has the clonefrom tag.'),
});

const PAUSED = reply(500, "Can't schedule restart in the paused state");

export const RESTART_RESPONSES = {
  200: 'PostgreSQL was restarted.',
  202: 'The restart is scheduled.',
  400: 'A field is unknown or invalid.',
  409: 'Another restart is already scheduled.',
  422: 'The time is invalid or in the past.',
  500: 'A restart cannot be scheduled while the cluster is paused.',
};

export const restart = withSchema(RestartBody, restartOrSchedule, refuseRestart);

async function restartOrSchedule(
  operator: Operator,
  body: z.output<typeof RestartBody>,
): Promise<Reply> {
  const {
    schedule,
    role = null,
    postgres_version: olderThan = null,
    timeout: timeoutMs = null,
  } = body;
  const filter: RestartFilter = { role, olderThan, pendingOnly: 'restart_pending' in body };
  if (schedule === undefined) return submit(operator, { do: 'restart', filter, timeoutMs });
  const at = checkSchedule(schedule, 'restart', operator.clock.wall().getTime());
  if (await isPausedNow(operator)) return PAUSED;
  if (typeof at !== 'string') return at;
  const { postgres } = operator.snapshot();
  const sql = postgres?.sql.known === true ? postgres.sql.value : null;
  const postmasterStartTime = sql?.postmasterStartTime ?? null;
  const accepted = operator.requests.schedule({ filter, timeoutMs, at, postmasterStartTime });
  return accepted
    ? reply(202, 'Restart scheduled')
    : reply(409, 'Another restart is already scheduled');
}

async function isPausedNow(operator: Operator): Promise<boolean> {
  const read = within(operator.clock, STORE_MS, 'reading from etcd', operator.store.read());
  return settingsNow(operator, await read.catch(() => null)).paused;
}

async function submit(
  operator: Operator,
  ask: Parameters<Operator['requests']['submit']>[0],
): Promise<Reply> {
  const patience = new AbortController();
  // A synchronous standby first waits up to twice loop_wait for the leader to replace it.
  const patienceMs = DECISION_MS + 2 * operator.snapshot().settings.loopWaitMs;
  const expire = (): void => {
    // A stop or restart ends by itself when it stalls (rule S11).
    const kind = unfinished(operator.snapshot().job)?.kind;
    if (kind === 'restart' || kind === 'stop') cancel = operator.clock.after(patienceMs, expire);
    else patience.abort();
  };
  let cancel = operator.clock.after(patienceMs, expire);
  try {
    const { status, text, why } = await operator.requests.submit(ask, patience.signal);
    if (status === 200) return reply(status, text);
    // The other texts include their reason. `patronictl reinit` offers to cancel only if the text ends in
    // `already in progress`.
    const bare = /(?:failed|unknown|satisfied|starting)$/.test(text);
    return bare ? withReason(status, text, why) : reply(status, text, why);
  } finally {
    cancel();
  }
}

/** As Patroni does, reports a pause first, then the first bad field in the order of the body. */
async function refuseRestart(
  operator: Operator,
  fields: Fields,
  error: z.ZodError,
): Promise<Reply> {
  const wallNow = operator.clock.wall().getTime();
  if ('schedule' in fields && (await isPausedNow(operator))) return PAUSED;
  for (const [key, value] of Object.entries(fields)) {
    if (!Object.hasOwn(RestartBody.shape, key))
      return reply(400, `Unknown filter for the scheduled restart: ${key}`);
    const issue = error.issues.find(({ path }) => path[0] === key);
    if (issue !== undefined) return reply(400, issue.message);
    if (key !== 'schedule') continue;
    const at = checkSchedule(instantOf(value), 'restart', wallNow);
    if (typeof at !== 'string') return at;
  }
  return firstIssue(error);
}

/** Converts `15.4` or `9.6.3` to server_version_num. A string result is an error message. */
function parseVersion(text: string): number | string {
  const parts = text.split('.').map((part) => (/^\s*\d+\s*$/.test(part) ? Number(part) : null));
  if (parts.some((part) => part === null)) return `Invalid PostgreSQL version: ${text}`;
  const [major = 0, second = 0, third = 0] = parts as number[];
  const wrong = parts.length < 2 || parts.length > 3 || (parts.length === 2 && major < 10);
  if (wrong) return `Invalid PostgreSQL version format: X.Y or X.Y.Z is accepted: ${text}`;
  return parts.length === 2 ? major * 10_000 + second : major * 10_000 + second * 100 + third;
}

const UNITS: Readonly<Record<string, number>> = {
  '': 1000,
  ms: 1,
  s: 1000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

function parseSeconds(value: unknown): number | null {
  const match = /^\s*(\d+(?:\.\d+)?)\s*([a-z]*)\s*$/.exec(
    typeof value === 'number' || typeof value === 'string' ? String(value) : '',
  );
  const unit = UNITS[match?.[2] ?? ''];
  const parsed = match === null || unit === undefined ? 0 : Math.round(Number(match[1]) * unit);
  return parsed > 0 ? parsed : null;
}

export function deleteRestart({ requests }: Operator): Reply {
  return requests.unschedule()
    ? reply(200, 'scheduled restart deleted')
    : reply(404, 'no restarts are scheduled');
}

export const reinitialize = withSchema(
  ReinitializeBody,
  (operator: Operator, { force = false, from_leader: fromLeader = false }) =>
    submit(operator, { do: 'reinitialize', force, fromLeader }),
);

function isYes(value: unknown): boolean {
  return ['true', 'on', 'yes', '1'].includes(textOf(value).toLowerCase());
}

export function reload({ reload: again }: Operator): Reply {
  again();
  return reply(202, 'reload scheduled');
}
