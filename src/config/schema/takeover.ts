/** The takeover keys of the dynamic `tenure` section. */
import type * as z from 'zod';
import type { Settings } from '../../core/model/settings.ts';
import { duration, integer } from './values.ts';

const DEFAULT_LIMIT = 5;
const DEFAULT_WINDOW_MS = 300_000;
/** The window becomes the ttl of an etcd lease. */
const LONGEST_WINDOW_MS = 30 * 86_400_000;

export const takeoverSettings = {
  // Linux retransmits a lost TCP segment after 200 ms at the earliest.
  takeover_after: duration(0.2).optional().meta({
    description:
      'In synchronous mode, replace a leader before its lease expires: immediately if its PostgreSQL and its daemon both refuse connections, or after this time if its machine is silent. A machine that still accepts connections gets hang_timeout. Minimum 200ms. Default: not set, so failover waits for the lease.',
  }),
  takeover_limit: integer(1).optional().meta({
    description:
      'Maximum number of takeovers within takeover_window. Further failovers wait for the lease. Default: 5.',
  }),
  takeover_window: duration(1)
    .refine((ms) => ms <= LONGEST_WINDOW_MS, 'at most 30d')
    .optional()
    .meta({
      description:
        'How long a takeover counts towards takeover_limit. Values below twice ttl are raised to that. Maximum 30d. Default: 5min.',
    }),
};

export function takeoverPolicy(
  section: z.output<z.ZodObject<typeof takeoverSettings>> = {},
): Pick<Settings, 'takeover'> {
  const {
    takeover_after: afterMs,
    takeover_limit: limit = DEFAULT_LIMIT,
    takeover_window: windowMs = DEFAULT_WINDOW_MS,
  } = section;
  return afterMs === undefined ? {} : { takeover: { afterMs, limit, windowMs } };
}
