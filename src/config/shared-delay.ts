/** An apply delay in the dynamic configuration, where it holds back every standby instead of one. */
import { isObject, valueAt } from '../base/objects.ts';

const PARAMETER = 'recovery_min_apply_delay';
/** The maps under `postgresql` from which a standby takes it. */
const SECTIONS = ['parameters', 'recovery_conf'] as const;

/** The dotted keys that set a delay. */
export function sharedDelayKeys(dynamic: unknown): string[] {
  return SECTIONS.flatMap((section) => {
    const values = isObject(dynamic) ? valueAt(dynamic, ['postgresql', section]) : undefined;
    return Object.entries(isObject(values) ? values : {})
      .filter(
        ([name, value]) => name.toLowerCase() === PARAMETER && Number.parseFloat(String(value)) > 0,
      )
      .map(([name]) => `postgresql.${section}.${name}`);
  });
}
