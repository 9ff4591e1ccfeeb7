/** A member that has released its disk reserve, or that refuses writes for the sake of its standbys. */
import { isReleased } from '../../protocol/disk-reserve.ts';
import { type Disk, sizeText } from '../../protocol/resources.ts';
import { type Facts, leaderOf, type Results, type Step, statusOf, step } from '../facts.ts';

const IMPACTS = {
  writes: 'The primary refuses writes.',
  clients:
    'The primary refuses writes. Because the disk kept filling, it also refuses clients, except the local superuser.',
  standby: 'This standby stops when the rest is used, and would refuse writes after a failover.',
};

export function* checkReserve(
  facts: Facts,
  member: string,
  { mount, uses }: Disk,
  cause: () => { text: string; remedy: Step[] },
): Results {
  const { disks = [], refuses } = statusOf(facts, member)?.resources?.reserve ?? {};
  const reserve = disks.find(({ use }) => uses.includes(use));
  if (!refuses || !reserve) return;
  const forStandbys = !disks.some(isReleased) && reserve === disks[0];
  if (!forStandbys && !isReleased(reserve)) return;
  const { text, remedy } = cause();
  const { bytes, heldBytes, lackingBytes } = reserve;
  const problem = forStandbys
    ? 'The disks of all standbys are full, and this one is nearly full.'
    : `The file system ${mount} filled up, and ${sizeText(bytes - heldBytes)} of its reserve of ${sizeText(bytes)} were released.`;
  const when = lackingBytes > 0 ? `${sizeText(lackingBytes)} more are free` : 'there is room';
  yield {
    id: 'disk.full',
    severity: 'error',
    member,
    subject: mount,
    problem: `${problem} ${text}`,
    impact: IMPACTS[member === leaderOf(facts) ? refuses : 'standby'],
    remedy: [...remedy, step(`Normal operation resumes by itself once ${when}.`)],
  };
}
