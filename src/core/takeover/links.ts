/**
 * Decides from a standby's trials of its links whether the leader's network is at fault.
 *
 * A bad link to the leader does not say which end is sick, and a network that is bad everywhere gains nothing from a
 * failover. The standby therefore tries its links to the other members at the same time. The fault is the leader's only if
 * one of those links is free of it.
 */
import type { LinkFault, LinkTrial } from '../model/takeover.ts';

export const TRIAL_HANDSHAKES = 40;
/** A network that loses 1 % of its packets loses so many in one of 50,000 trials. One that loses 30 % almost always does. */
export const LOSSY_HANDSHAKES = 7;
export const TRIAL_BYTES = 400 * 1024;

/** A sound link loses at most this share of the handshakes that the bad one does. */
const FEWER_LOST = 1 / 4;
const FEW_HANDSHAKES = 2;
const TIMES_FASTER = 10;
/** Behind a full queue, handshakes take at least this much longer. */
const QUEUED_MS = 100;

/** For a standby that has shown in another way that its own network is sound. */
export const SOUND_LINK: LinkTrial = {
  lostHandshakes: 0,
  postgresAccepts: true,
  transfer: { bytes: TRIAL_BYTES, ms: 1 },
};

/** Null: the link to the leader is sound, or none of the others is better. */
export function faultOfLeader(leader: LinkTrial, others: readonly LinkTrial[]): LinkFault | null {
  for (const other of others) {
    const fault = faultBeside(leader, other);
    if (fault === null) continue;
    // A full queue can lose just the transfer, or just PostgreSQL's handshakes. A filter would not delay the other packets.
    const isQueued = (leader.handshakeMs ?? 0) - (other.handshakeMs ?? 0) >= QUEUED_MS;
    return isQueued && fault !== 'lossy' ? 'slow-link' : fault;
  }
  return null;
}

function faultBeside(leader: LinkTrial, other: LinkTrial): LinkFault | null {
  if (leader.lostHandshakes >= LOSSY_HANDSHAKES)
    return other.lostHandshakes <= FEWER_LOST * leader.lostHandshakes ? 'lossy' : null;
  // Loss slows a transfer down by chance, so only a link that loses next to nothing can be compared.
  if (other.lostHandshakes > FEW_HANDSHAKES) return null;
  if (!leader.postgresAccepts) return other.postgresAccepts ? 'port-blocked' : null;
  const [slow, fast] = [leader.transfer, other.transfer];
  if (slow === null || slow.bytes >= TRIAL_BYTES || fast === null || fast.bytes < TRIAL_BYTES)
    return null;
  if (slow.bytes === 0) return 'large-packets';
  return (TIMES_FASTER * slow.bytes) / slow.ms <= fast.bytes / fast.ms ? 'slow-link' : null;
}
