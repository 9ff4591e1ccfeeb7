/** The steps that an upgrade and a restore in place share. */
import type { Step } from '../../procedures/procedure.ts';

export function wait(why: string, advance: string | number = 0): Step<never, never> {
  return { kind: 'wait', why, advance };
}

export const abandon = (why: string): Step<never, never> => ({
  kind: 'stop',
  why,
  abandoned: true,
});
