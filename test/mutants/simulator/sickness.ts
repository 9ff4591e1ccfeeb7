/** Breaks in the rules for a primary that is slow or half broken. */
import type { FaultKind } from '../../sim/fault-kinds.ts';
import type { Variant } from './variant.ts';

const SHIPPED = { takeover: true, timeouts: true, tagged: false, strict: false, standbys: 1 };

function variant(
  name: string,
  what: string,
  kind: FaultKind,
  edit: Variant['edits'][number],
  more: Partial<Variant> = {},
): Variant {
  return {
    name,
    what,
    within: 40,
    kinds: [kind],
    modes: { ...SHIPPED, synchronous: 'quorum' },
    edits: [edit],
    ...more,
  };
}

export const sicknessVariants: readonly Variant[] = [
  variant('loss-unnoticed', 'the standbys take no loss for a fault', 'lossy machine', {
    find: 'export const LOSSY_HANDSHAKES = 7;',
    replace: 'export const LOSSY_HANDSHAKES = 70;',
  }),
  variant(
    'small-probes-suffice',
    'a link is sound if small packets pass',
    'large packets dropped',
    {
      find: "if (slow.bytes === 0) return 'large-packets';",
      replace: 'if (slow.bytes === 0) return null;',
    },
  ),
  variant('loss-blames-leader', 'the leader is deposed for a loss on every link', 'lossy network', {
    find: 'other.lostHandshakes <= FEWER_LOST * leader.lostHandshakes',
    replace: 'other.lostHandshakes >= 0',
  }),
  variant('alone-at-once', 'a leader does not wait for standbys that may be well', 'port blocked', {
    find: 'return stalled || wasLostWithOthers(observation, member);',
    replace: 'return false;',
  }),
  variant('busy-disk-is-sick', 'a disk that is slow under load counts as sick', 'busy primary', {
    find: 'const BUSY_DISK = { requests: 60, bytes: 8 * 1024 * 1024 };',
    replace: 'const BUSY_DISK = { requests: 1e9, bytes: 1e12 };',
  }),
  variant('endless-shutdown', 'the switchover of a slow primary has no limit', 'crawling disk', {
    find: '  tooSlowToSwitchOver,\n',
    replace: '',
  }),
  variant(
    'role-chases-fault',
    'a fault that follows the role moves it on',
    'fault follows the role',
    {
      find: 'return followsRole(degradation, observation, cluster) ? null : degradation;',
      replace: 'return degradation;',
    },
  ),
  variant(
    'deposed-votes-at-once',
    'a flapping link moves the role back and forth',
    'flapping link',
    { find: "if (memory.gaveWay?.reason !== 'takeover') return null;", replace: 'return null;' },
    // One vote is enough for a takeover.
    { nodes: [2, 2] },
  ),
];
