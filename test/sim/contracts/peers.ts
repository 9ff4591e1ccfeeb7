/** What {@link Peers} promise the agent; run against real APIs and against the simulator's. */
import { expect, test } from 'vitest';
import type { FailsafeRequest } from '../../../src/ha/failsafe/promises.ts';
import type { MemberAddress } from '../../../src/peers/member-status.ts';
import type { Peers } from '../../../src/peers/peers.ts';
import type { Snapshot } from '../../../src/status/status.ts';
import { primary, replica } from '../../api/snapshots.ts';

/** What stands behind a member's API, whoever serves it. */
export class Daemon {
  readonly shown: Snapshot;
  /** Its PostgreSQL gives no answer. */
  hangs = false;
  /** At PostgreSQL. */
  looks = 0;
  /** To a leader that asks to go on; null: it may. */
  refusal: { readonly status: number; readonly text: string } | null = null;
  /** It cannot write a promise down. */
  full = false;
  readonly asked: FailsafeRequest[] = [];

  constructor(shown: Snapshot) {
    this.shown = shown;
  }

  snapshot(): Snapshot {
    return this.shown;
  }

  async freshen(): Promise<void> {
    this.looks += 1;
    if (this.hangs) await new Promise(() => undefined);
  }

  async agree(request: FailsafeRequest): Promise<Daemon['refusal']> {
    this.asked.push(request);
    if (this.full) throw new Error('no space left on device');
    return this.refusal;
  }
}

export interface PeersSubject {
  readonly peers: Peers;
  /** Serves what `daemon` shows; returns its api_url. */
  serve(daemon: Daemon): Promise<string>;
  /** That of a daemon which stands still (SIGSTOP): its machine takes connections, and nobody answers. */
  standing(): Promise<string>;
  /** Of a machine on which nobody listens. */
  nobody(): Promise<string>;
}

/** For an answer that comes, ms: on a machine that has much else to do. */
const PATIENCE_MS = 20_000;
/** For one that does not come, ms. */
const SHORT_MS = 100;

const named = (name: string): Daemon => new Daemon({ ...replica(), name });

export function describePeers(subject: () => PeersSubject): void {
  const members = async (...daemons: readonly Daemon[]): Promise<MemberAddress[]> =>
    Promise.all(
      daemons.map(async (daemon) => ({
        name: daemon.shown.name,
        apiUrl: await subject().serve(daemon),
      })),
    );

  test('one answer for each, in the order asked, whoever else has none', async () => {
    const { peers } = subject();
    const [n1, n2] = await members(new Daemon(primary()), named('n2'));
    const n3 = { name: 'n3', apiUrl: null };
    const facts = await peers.ask(
      [n3, n2, n1, n2].flatMap((one) => one ?? []),
      PATIENCE_MS,
    );
    expect(facts).toMatchObject([
      { name: 'n3', answer: { known: false } },
      { name: 'n2', answer: { known: true, value: { inRecovery: true, timeline: 1 } } },
      { name: 'n1', answer: { known: true, value: { inRecovery: false, position: 67508992 } } },
      { name: 'n2', answer: { known: true } },
    ]);
    expect(facts[2]?.told).toMatchObject({ holder: 'n1', leadsMs: 20_000 });
    expect(await peers.ask([], SHORT_MS)).toEqual([]);
  });

  test('who stands still is unknown when the time is over', async () => {
    const apiUrl = await subject().standing();
    const [facts] = await subject().peers.ask([{ name: 'n2', apiUrl }], SHORT_MS);
    expect(facts).toEqual({ name: 'n2', answer: { known: false, why: expect.any(String) } });
  });

  test('where nobody listens that is known at once', async () => {
    const { peers, nobody } = subject();
    const n2 = { name: 'n2', apiUrl: await nobody() };
    const tooLongMs = 600_000;
    expect(await peers.ask([n2], tooLongMs)).toMatchObject([{ answer: { known: false } }]);
    expect(await peers.failsafe([n2], { name: 'n1' }, tooLongMs)).toMatchObject([
      { name: 'n2', accepted: false, position: null },
    ]);
    expect(await peers.liveness(n2.apiUrl, tooLongMs)).toBe(false);
  });

  test('whose PostgreSQL hangs has no position, and still tells what it knows', async () => {
    const leader = new Daemon(primary());
    leader.hangs = true;
    const [facts] = await subject().peers.ask(await members(leader), PATIENCE_MS);
    expect(facts?.answer).toEqual({
      known: false,
      why: 'its PostgreSQL gives no answer: no xlog',
    });
    expect(facts?.told).toMatchObject({ holder: 'n1', leadsMs: 20_000 });
  });

  test('the answer of another member is none', async () => {
    const [n2] = await members(named('n2'));
    const [facts] = await subject().peers.ask(
      [{ ...n2, name: 'n3' } as MemberAddress],
      PATIENCE_MS,
    );
    expect(facts).toEqual({
      name: 'n3',
      answer: { known: false, why: 'the answer is from n2' },
    });
  });

  test('a daemon lives whatever its PostgreSQL does, which is not asked', async () => {
    const { peers, standing } = subject();
    const daemon = named('n2');
    daemon.hangs = true;
    const [n2] = await members(daemon);
    expect(await peers.liveness(n2?.apiUrl ?? '', PATIENCE_MS)).toBe(true);
    expect(daemon.looks).toBe(0);
    expect(await peers.liveness(await standing(), SHORT_MS)).toBe(false);
  });

  test('going on without the store: each agrees or says why not, in the order asked', async () => {
    const agrees = named('n2');
    const refuses = named('n3');
    refuses.refusal = { status: 500, text: 'n2 leads' };
    const body = { name: 'n1', slots: { n2: 4711 }, tenure: { ttl_ms: 30_000 } };
    const all = [...(await members(refuses, agrees)), { name: 'n4', apiUrl: null }];
    expect(await subject().peers.failsafe(all, body, PATIENCE_MS)).toEqual([
      { name: 'n3', accepted: false, why: '500 n2 leads', position: null },
      { name: 'n2', accepted: true, why: '', position: 67508992 },
      { name: 'n4', accepted: false, why: expect.stringMatching(/./), position: null },
    ]);
    expect(agrees.asked).toEqual([{ leader: 'n1', ttlMs: 30_000, slots: { n2: 4711 } }]);
  });

  test('a promise that cannot be written down is not given, and its leader hears that at once', async () => {
    const { peers, standing } = subject();
    const daemon = named('n2');
    daemon.full = true;
    const tooLongMs = 600_000;
    const [answer] = await peers.failsafe(await members(daemon), { name: 'n1' }, tooLongMs);
    expect(answer).toMatchObject({ accepted: false, why: expect.stringMatching(/^500 /) });
    const silent = { name: 'n3', apiUrl: await standing() };
    expect(await peers.failsafe([silent], { name: 'n1' }, SHORT_MS)).toMatchObject([
      { name: 'n3', accepted: false, position: null },
    ]);
  });
}
