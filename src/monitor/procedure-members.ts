/** The members that a procedure takes out of service in its present step. Pure. */
import { isObject } from '../base/objects.ts';
import type { Procedure } from '../core/model/procedure.ts';

/** Their titles are a verb and the member's name, in every release. */
const ON_ONE_MEMBER: readonly string[] = ['drain', 'undrain', 'member-remove'];

export function membersOf({ kind, title, state }: Procedure): string[] {
  if (ON_ONE_MEMBER.includes(kind)) return [title.slice(title.indexOf(' ') + 1)];
  const turn = isObject(state) && isObject(state.turn) ? state.turn : {};
  return [turn.name, turn.kind === 'switchover' && turn.leader].filter(
    (name) => typeof name === 'string',
  );
}
