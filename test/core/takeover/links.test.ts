import { describe, expect, it } from 'vitest';
import type { LinkFault, LinkTrial } from '../../../src/core/model/takeover.ts';
import { faultOfLeader, TRIAL_BYTES } from '../../../src/core/takeover/links.ts';

const link = (change: Partial<LinkTrial> = {}): LinkTrial => ({
  lostHandshakes: 0,
  postgresAccepts: true,
  transfer: { bytes: TRIAL_BYTES, ms: 20 },
  ...change,
});
const losing = (lostHandshakes: number) => link({ lostHandshakes });
const sending = (bytes: number, ms = 2000) => link({ transfer: { bytes, ms } });
const blocked = link({ postgresAccepts: false });

describe('the fault of the leader', () => {
  it.each<[string, LinkTrial, LinkTrial[], LinkFault | null]>([
    ['30 % loss', losing(20), [losing(1)], 'lossy'],
    ['30 % loss, and a dead third member', losing(20), [losing(40), link()], 'lossy'],
    ['no large packet', sending(0), [link()], 'large-packets'],
    ['a link of 1 Mbit/s', sending(100_000), [link()], 'slow-link'],
    ['a link whose queue is full', { ...sending(0), handshakeMs: 400 }, [link()], 'slow-link'],
    [
      'a queue that loses three handshakes',
      { ...blocked, handshakeMs: 400 },
      [link()],
      'slow-link',
    ],
    ['no large packet from afar', { ...sending(0), handshakeMs: 30 }, [link()], 'large-packets'],
    ['a blocked port', blocked, [link()], 'port-blocked'],
    ['1 % loss', losing(3), [link()], null],
    ['loss on every link', losing(20), [losing(16)], null],
    ['no large packet on any link', sending(0), [sending(0)], null],
    ['a slow network', sending(300_000), [sending(TRIAL_BYTES, 1500)], null],
    ['a slow transfer on a lossy network', sending(0), [losing(5)], null],
    ['a port that is blocked everywhere', blocked, [blocked], null],
    ['a third member of an earlier release', sending(0), [link({ transfer: null })], null],
    ['no other link to compare', losing(40), [], null],
  ])('with %s', (_what, leader, others, fault) => {
    expect(faultOfLeader(leader, others)).toBe(fault);
  });
});
