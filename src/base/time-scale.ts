/**
 * Lets tests shorten the intervals, hold-down times and back-offs of the health checks, the notifications and
 * tenure-machine. Never scale the time that a request or a program has to answer, nor anything of the lease, the
 * fence, a takeover or the HA loop: test/repo/architecture.test.ts checks the imports.
 */

const VARIABLE = 'TENURE_TEST_TIME_SCALE';
/** Beyond this, a hold-down time would be shorter than a round of the checks. */
const LARGEST = 10;

interface TimeScale {
  readonly factor: number;
  /** For the log. Null: the variable is not set. */
  readonly warning: string | null;
}

/** An invalid value is ignored, because it must not keep a database from starting. */
function parseTimeScale(text = ''): TimeScale {
  if (text === '') return { factor: 1, warning: null };
  const factor = Number(text);
  return /^\d+$/.test(text) && factor >= 1 && factor <= LARGEST
    ? { factor, warning: `${VARIABLE} divides intervals by ${factor}; unset it outside tests` }
    : { factor: 1, warning: `ignoring ${VARIABLE}: it must be an integer from 1 to ${LARGEST}` };
}

export const TIME_SCALE = parseTimeScale(process.env[VARIABLE]);

/** @param leastMs bounds the rate of work that costs CPU time */
export function scaled(ms: number, leastMs = 0): number {
  return Math.max(leastMs, Math.round(ms / TIME_SCALE.factor));
}
