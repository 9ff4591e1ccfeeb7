/** What every {@link NodeState} promises the agent; run against the one on disk and the simulator's. */
import { expect, test } from 'vitest';
import type { NodeState } from '../../../src/state/state.ts';

export interface JournalSubject {
  /** The next life of the daemon on the same machine. */
  life(): Promise<NodeState>;
  /** The same after another start of the machine. */
  boot(): Promise<NodeState>;
}

const ASKED = { pid: 7, startTicks: 70 };
const ELECTED = { timeline: 3, leader: 'n2' };

export function describeJournal(subject: () => JournalSubject): void {
  test('knows nothing at first', async () => {
    const { node, boot } = await subject().life();
    expect(node).toMatchObject({ promotedHere: [], promotionAsked: null });
    expect(node).toMatchObject({ leaseId: null, promise: null });
    expect(boot).not.toBe('');
  });

  test('what was written is there at once, and for the next life', async () => {
    const { life } = subject();
    const first = await life();
    const written = {
      promotedHere: [2],
      promotedAs: { 2: 'n1' },
      promotionAsked: ASKED,
      succeeded: { name: 'n3', checkpointLsn: 600 },
      owner: ELECTED,
      claim: null,
      parted: { timeline: 2, why: 'the WAL of n2 is another one' },
      leaseId: '7',
      leaseBoot: first.boot,
      promise: { leader: 'n2', until: 90_000, forMs: 30_000, boot: first.boot },
    };
    await first.promoting(2, ASKED);
    await first.recordSuccessor(written.succeeded);
    await first.recordTimelineOwner({ owner: ELECTED, claim: null, parted: written.parted });
    await first.recordLease('7');
    await first.recordFailsafePromise(written.promise);
    expect(first.node).toMatchObject(written);
    const next = await life();
    expect(next.node).toMatchObject(written);
    expect(next.boot).toBe(first.boot);
    await next.recordSuccessor(null);
    await next.recordLease(null);
    expect((await life()).node).toMatchObject({ succeeded: null, leaseId: null });
  });

  test('nothing is recorded before it is on disk: a promise that is being written binds nobody yet', async () => {
    const journal = await subject().life();
    const promise = { leader: 'n2', until: 90_000, forMs: 30_000, boot: journal.boot };
    const promised = journal.recordFailsafePromise(promise);
    const promoting = journal.promoting(2, ASKED);
    expect(journal.node).toMatchObject({ promise: null, promotedHere: [], promotionAsked: null });
    await Promise.all([promised, promoting]);
    expect(journal.node).toMatchObject({ promise, promotedHere: [2], promotionAsked: ASKED });
  });

  test('changes follow one another in the order asked, whoever waits for them', async () => {
    const { life } = subject();
    const journal = await life();
    await Promise.all([
      journal.promoting(2, ASKED),
      journal.promoting(3),
      journal.recordLease('7'),
      journal.promotionNotRequested(2),
      journal.promoting(4),
      journal.recordLease('8'),
    ]);
    expect((await life()).node).toMatchObject({
      promotedHere: [3, 4],
      promotionAsked: null,
      leaseId: '8',
    });
  });

  test('a promotion is pending until it has come about, or was not asked for', async () => {
    const journal = await subject().life();
    await journal.promoting(2, ASKED);
    await journal.promoting(3);
    expect(journal.node).toMatchObject({ promotedHere: [2, 3], promotionAsked: ASKED });
    await journal.promoting(2, null);
    expect(journal.node).toMatchObject({ promotedHere: [3, 2], promotionAsked: ASKED });
    await journal.promoted({ ...ASKED, startTicks: 71 });
    expect(journal.node.promotionAsked).toEqual(ASKED);
    await journal.promoted(ASKED);
    expect(journal.node).toMatchObject({ promotedHere: [3, 2], promotionAsked: null });
  });

  test('the next life knows both leases of a key that is being moved, and one when that is done', async () => {
    const { life } = subject();
    const journal = await life();
    await journal.recordLease('7');
    await journal.recordLeaseMove('7', '8');
    expect((await life()).node).toMatchObject({ leaseId: '7', nextLeaseId: '8' });
    await journal.recordLease('7');
    expect((await life()).node).toMatchObject({ leaseId: '7', nextLeaseId: null });
  });

  test('a new data directory has no promotions, and all else stays', async () => {
    const { life } = subject();
    const journal = await life();
    await journal.promoting(2, ASKED);
    await journal.recordLease('7');
    await journal.forgetPromotions();
    const { node } = await life();
    expect(node).toMatchObject({ promotedHere: [], promotionAsked: ASKED, leaseId: '7' });
  });

  test('a lease keeps the start of the machine that it was recorded in', async () => {
    const { life, boot } = subject();
    const before = await life();
    await before.recordLease('7');
    const after = await boot();
    expect(after.boot).not.toBe(before.boot);
    expect(after.node.leaseBoot).toBe(before.boot);
    await after.recordLease('7');
    expect(after.node.leaseBoot).toBe(before.boot);
    await after.recordLease('8');
    expect(after.node.leaseBoot).toBe(after.boot);
  });
}
