/** `POST /restart`, `DELETE /restart`, `POST /reinitialize`, `POST /reload` (C-3.6): for this node alone. */
import { within } from '../../base/clock.ts';
import { unfinished } from '../../core/model/member-state.ts';
import type { RestartFilter } from '../../core/model/model.ts';
import { textOf } from '../../core/model/text.ts';
import { type Operator, type Reply, reply, settingsNow, withReason } from '../operator.ts';
import { parseSchedule } from './schedule.ts';

type Fields = Readonly<Record<string, unknown>>;

/** For the loop to decide about a request: cancelled work has to end first, ms. */
const DECISION_MS = 60_000;
/** For the store to say whether the cluster is paused: a restart needs it for nothing else, ms. */
const STORE_MS = 1000;
const ROLES = ['primary', 'standby_leader', 'replica'] as const;

interface Wish {
  readonly filter: RestartFilter;
  readonly timeoutMs: number | null;
  readonly at: string | null;
}

export async function restart(operator: Operator, fields: Fields): Promise<Reply> {
  const wish = parseWish(fields, operator.clock.wall().getTime());
  if ('schedule' in fields && (await isPausedNow(operator)))
    return reply(500, "Can't schedule restart in the paused state");
  const { postgres } = operator.snapshot();
  if ('status' in wish) return wish;
  const { filter, timeoutMs, at } = wish;
  if (at === null) return submit(operator, { do: 'restart', filter, timeoutMs });
  const sql = postgres?.sql.known === true ? postgres.sql.value : null;
  const postmasterStartTime = sql?.postmasterStartTime ?? null;
  const accepted = operator.requests.schedule({ filter, timeoutMs, at, postmasterStartTime });
  return accepted
    ? reply(202, 'Restart scheduled')
    : reply(409, 'Another restart is already scheduled');
}

async function isPausedNow(operator: Operator): Promise<boolean> {
  const read = within(operator.clock, STORE_MS, 'reading the store', operator.store.read());
  return settingsNow(operator, await read.catch(() => null)).paused;
}

async function submit(
  operator: Operator,
  ask: Parameters<Operator['requests']['submit']>[0],
): Promise<Reply> {
  const patience = new AbortController();
  // A synchronous standby gives its leader two loop_wait to name another (withdrawing.ts).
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
    // Others say it themselves; and `… already in progress` has to end so, or `patronictl reinit` does not offer to cancel it.
    const bare = /(?:failed|unknown|satisfied|starting)$/.test(text);
    return bare ? withReason(status, text, why) : reply(status, text, why);
  } finally {
    cancel();
  }
}

/** In the order of the body, as Patroni reads it. */
function parseWish(fields: Fields, wallNow: number): Wish | Reply {
  let filter: RestartFilter = { role: null, olderThan: null, pendingOnly: false };
  let timeoutMs: number | null = null;
  let at: string | null = null;
  for (const [key, value] of Object.entries(fields)) {
    switch (key) {
      case 'schedule': {
        const parsed = parseSchedule(value, 'restart', wallNow);
        if (typeof parsed !== 'string') return parsed;
        at = parsed;
        break;
      }
      case 'role': {
        const role = ROLES.find((known) => known === value);
        if (role === undefined)
          return reply(400, 'PostgreSQL role should be either primary, standby_leader, or replica');
        filter = { ...filter, role };
        break;
      }
      case 'postgres_version': {
        const version = parseVersion(textOf(value));
        if (typeof version === 'string') return reply(400, version);
        filter = { ...filter, olderThan: version };
        break;
      }
      case 'timeout': {
        timeoutMs = parseSeconds(value);
        if (timeoutMs === null) return reply(400, 'Timeout should be a positive number of seconds');
        break;
      }
      case 'restart_pending':
        filter = { ...filter, pendingOnly: true };
        break;
      default:
        return reply(400, `Unknown filter for the scheduled restart: ${key}`);
    }
  }
  return { filter, timeoutMs, at };
}

/** `15.4` or `9.6.3` as server_version_num; a text: what is wrong. */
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

export function reinitialize(operator: Operator, fields: Fields): Promise<Reply> {
  const ask = {
    do: 'reinitialize',
    force: isYes(fields.force),
    fromLeader: isYes(fields.from_leader),
  } as const;
  return submit(operator, ask);
}

function isYes(value: unknown): boolean {
  return ['true', 'on', 'yes', '1'].includes(textOf(value).toLowerCase());
}

export function reload({ reload: again }: Operator): Reply {
  again();
  return reply(202, 'reload scheduled');
}
