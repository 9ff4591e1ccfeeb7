/** A standby that is delayed on purpose, and that neither commits nor elections rely on. */
import type { Member } from './cluster.ts';

/**
 * After its restart or a change of leader, PostgreSQL streams again only once it has replayed the WAL that it has. That
 * takes as long as the delay, so it is no fault, and nothing should wait for it.
 */
export function waitsForDelay({ tags, tenure }: Pick<Member, 'tags' | 'tenure'>): boolean {
  const isDelayed = tenure?.replay === 'delayed' && tenure.streamObstacle === 'replay';
  return isDelayed && tags.nofailover && tags.nosync;
}
