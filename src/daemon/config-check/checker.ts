/** Runs the checks of a change to `/config` for the REST API. Their code is loaded on first use. */
import pLimit from 'p-limit';
import type { Operator } from '../../api/operator.ts';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { type Access, HttpMemberApi } from '../../peers/member-api.ts';
import type { ConfigChange, ConfigCheck } from '../../protocol/config-check.ts';
import type { Subject } from './check.ts';

/** Bounds the delay of `PATCH /config` by a member that is down. */
const MEMBER_MS = 5000;
const MAX_WAITING = 8;

export function configChecker(
  subject: () => Subject,
  peers: () => Access,
): Operator['configChecks'] {
  // One check runs at a time, because each starts processes and could block a thread on a hung disk.
  const inTurn = pLimit(1);
  const here = async (change: ConfigChange): Promise<ConfigCheck> => {
    if (inTurn.activeCount + inTurn.pendingCount >= MAX_WAITING)
      throw new Error('too many checks are waiting');
    return await inTurn(async () => (await import('./check.ts')).checkChange(subject(), change));
  };
  return {
    here,
    everywhere: async (change, { members }) => {
      const { checkOn, dependsOnMachines, findingsOf } = await import(
        '../../peers/config-checks.ts'
      );
      if (!dependsOnMachines(change)) return { problems: [], warnings: [] };
      const { config, parts } = subject();
      const api = new HttpMemberApi(peers());
      const asked = members.map(async (member) => {
        const check =
          member.name === config.name
            ? within(parts.clock, MEMBER_MS, 'the check', here(change)).catch(messageOf)
            : checkOn(api, member, change, MEMBER_MS);
        return [member.name, await check] as const;
      });
      const checks = new Map(await Promise.all(asked));
      const overrides = [...checks].flatMap(([name, check]) =>
        typeof check === 'string'
          ? []
          : check.overrides.map(({ key, by }) => `${name}: ${key} is overridden by ${by}`),
      );
      return {
        problems: findingsOf(checks, 'problems'),
        warnings: [
          ...findingsOf(checks, 'rejected'),
          ...findingsOf(checks, 'warnings'),
          ...overrides,
        ],
      };
    },
  };
}
