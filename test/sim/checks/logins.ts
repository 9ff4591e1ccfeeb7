/** A cause that breaks the logins of all members costs no primary its life, not even when it is repaired (S11). */
import type { Decision, Observation } from '../../../src/core/model/model.ts';
import type { Machine } from '../world.ts';

/** Null: the decision is no such kill. */
export function needlessKill(
  { name, server }: Machine,
  { rule }: Decision,
  { postgres }: Observation,
): string | null {
  const isForLogins = rule === 'lead.hung' && postgres.silent === undefined;
  return isForLogins && server.logins.lastTrial === 'catalog'
    ? `${name} kills its primary for a login fault that every member shares`
    : null;
}
