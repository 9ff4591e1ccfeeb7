/** Tests endpoint choice and retries, with fake endpoints that answer only the probe. */

import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { IResponseHeader } from 'etcd3';
import { afterEach, beforeEach, describe, expect, it, test } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Endpoints } from '../../../src/store/etcd/endpoints.ts';
import {
  type CallKind,
  LeaseGone,
  StoreRefused,
  StoreUnavailable,
} from '../../../src/store/keyvalue.ts';
import { ManualClock } from '../manual-clock.ts';

interface FakeEndpoint {
  readonly server: Server;
  readonly url: string;
  status: number;
  probes: number;
}

let fakes: FakeEndpoint[];
let endpoints: Endpoints;
beforeEach(async () => {
  fakes = await Promise.all([listen(), listen()]);
  endpoints = new Endpoints({ urls: fakes.map(({ url }) => url) }, new RealClock());
});
afterEach(() => {
  endpoints.close();
  for (const { server } of fakes) server.close();
});

async function listen(): Promise<FakeEndpoint> {
  const server = createServer((_request, response) => {
    fake.probes += 1;
    response.writeHead(fake.status).end('{}');
  });
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
  const { port } = server.address() as AddressInfo;
  const fake: FakeEndpoint = { server, url: `http://127.0.0.1:${port}`, status: 200, probes: 0 };
  return fake;
}

function header(raftTerm: number, revision = 10, cluster = '1'): { header: IResponseHeader } {
  return {
    header: {
      cluster_id: cluster,
      member_id: '1',
      revision: String(revision),
      raft_term: String(raftTerm),
    },
  };
}

function grpc(code: number, details: string): Error {
  return Object.assign(new Error(`${code} NAME: ${details}`), { code, details });
}

type Answer = { header: IResponseHeader } | Error | 'never';

/** Makes a call that gets these responses in turn, and counts the attempts. */
async function call(
  kind: CallKind,
  answers: Answer[],
  options: object = {},
): Promise<{ readonly outcome: unknown; readonly asked: number }> {
  let asked = 0;
  const outcome = await endpoints
    .call('test', kind, { timeoutMs: 400, ...options }, async () => {
      asked += 1;
      const answer = answers.shift() ?? new Error('asked too often');
      if (answer === 'never') return new Promise<never>(() => undefined);
      if (answer instanceof Error) throw answer;
      return answer;
    })
    .catch((error: unknown) => error);
  return { outcome, asked };
}

describe('a stale response (S3)', () => {
  test('D14: a raft term that went backwards: another endpoint is asked, and stays preferred', async () => {
    await call('read', [header(7)]);
    expect(endpoints.preferred?.url).toBe(fakes[0]?.url);
    for (const kind of ['read', 'harmless'] as const) {
      const before = endpoints.preferred?.url;
      const { outcome, asked } = await call(kind, [header(6), header(7)]);
      expect(outcome).toEqual(header(7));
      expect(asked).toBe(2);
      expect(endpoints.preferred?.url).not.toBe(before);
    }
  });

  test('a write with a stale response may have been applied', async () => {
    await call('read', [header(7)]);
    const { outcome, asked } = await call('write', [header(6), header(7)]);
    expect(outcome).toMatchObject({ name: 'StoreUnavailable', mayHaveHappened: true });
    expect(asked).toBe(1);
  });

  test('raft terms of another etcd cluster are not compared', async () => {
    await call('read', [header(7)]);
    const another = header(2, 1, '2');
    expect((await call('read', [another, another])).outcome).toEqual(another);
  });

  test('a read below the known revision is rejected', async () => {
    const notBefore = { clusterId: '1', revision: 11 };
    const read = await call('read', [header(7, 10), header(7, 11)], { notBefore });
    expect(read).toEqual({ outcome: header(7, 11), asked: 2 });
    expect((await call('harmless', [header(7, 10)], { notBefore })).asked).toBe(1);
  });
});

describe('a wiped etcd that kept its cluster id (D20)', () => {
  /** Pauses take no real time, only that of the clock. */
  class Hasty extends ManualClock {
    override async wait(ms: number): Promise<void> {
      this.advance(ms);
    }
  }
  const options = { notBefore: { clusterId: '1', revision: 50 }, forgetAfterMs: 10_000 };
  let clock: Hasty;
  beforeEach(async () => {
    endpoints.close();
    clock = new Hasty();
    endpoints = new Endpoints({ urls: fakes.map(({ url }) => url) }, clock);
    await call('read', [header(7, 50)]);
  });

  type By = (call: number) => Answer;

  /** Makes one call per second for `ms`. `by` supplies the response for each attempt of a call. */
  async function during(ms: number, kind: CallKind, by: By): Promise<unknown> {
    let last: unknown = null;
    for (const end = clock.now() + ms; clock.now() < end; clock.advance(1000)) {
      let asked = 0;
      last = await endpoints
        .call('test', kind, { timeoutMs: 400, ...options }, async () => {
          const answer = by(asked++);
          if (answer instanceof Error || answer === 'never') throw answer;
          return answer;
        })
        .catch((error: unknown) => error);
    }
    return last;
  }

  const REFUSED = { name: 'StoreUnavailable' };
  const id = (): string => endpoints.header(header(2, 1).header).clusterId;

  test.each([
    ['a lower revision', header(7, 1)],
    ['a lower raft term', header(2, 60)],
    ['both', header(2, 1)],
  ])('%s everywhere is accepted after the time, as another history', async (_name, answer) => {
    expect(await during(9000, 'read', () => answer)).toMatchObject(REFUSED);
    expect(id()).toBe('1');
    expect(await during(4000, 'read', () => answer)).toEqual(answer);
    expect(id()).toBe('1#1');
    // Raft terms are checked in the new history as they were in the old one.
    expect((await call('read', [header(9, 70)])).outcome).toEqual(header(9, 70));
    expect((await call('read', [header(8, 70), header(9, 70)])).asked).toBe(2);
  });

  test('is not assumed while current responses keep restarting the wait', async () => {
    for (let round = 0; round < 5; round += 1) {
      expect(await during(9000, 'read', () => header(2, 1))).toMatchObject(REFUSED);
      expect((await call('harmless', [header(7, 50)], options)).asked).toBe(1);
    }
    expect(id()).toBe('1');
  });

  test('is not assumed if one member lags and another is current', async () => {
    const both: By = (asked) => (asked === 0 ? header(7, 49) : header(7, 50));
    expect(await during(60_000, 'read', both)).toEqual(header(7, 50));
    expect(id()).toBe('1');
  });

  test('is not assumed before every endpoint was tried again after an outage', async () => {
    expect(await during(1000, 'read', () => header(2, 1))).toMatchObject(REFUSED);
    clock.advance(100_000);
    const back: By = (asked) => (asked === 0 ? header(2, 1) : header(7, 50));
    expect(await during(1000, 'read', back)).toEqual(header(7, 50));
    expect(id()).toBe('1');
  });

  test('is accepted even if one endpoint does not respond', async () => {
    const half: By = (asked) => (asked % 2 === 0 ? header(2, 1) : grpc(14, 'Connection dropped'));
    expect(await during(14_000, 'read', half)).toEqual(header(2, 1));
  });

  test('is not assumed without a response after the wait', async () => {
    expect(await during(5000, 'read', () => header(2, 1))).toMatchObject(REFUSED);
    const silent = await during(60_000, 'read', () => grpc(14, 'Connection dropped'));
    expect(silent).toMatchObject(REFUSED);
    expect(id()).toBe('1');
  });

  test('keep-alives are no evidence: a deposed member answers them', async () => {
    expect(await during(60_000, 'harmless', () => header(6, 49))).toMatchObject(REFUSED);
    // Keep-alives do not start the wait either.
    expect(await during(1000, 'read', () => header(6, 49))).toMatchObject(REFUSED);
    expect(await during(1000, 'read', () => header(6, 49))).toMatchObject(REFUSED);
    expect(id()).toBe('1');
  });
});

describe('failures', () => {
  test('a read is asked elsewhere, a write only when it cannot have happened', async () => {
    const dropped = grpc(14, 'Connection dropped');
    expect(await call('read', [dropped, header(1)])).toMatchObject({
      asked: 2,
      outcome: header(1),
    });
    const refused = grpc(14, 'No connection established');
    expect(await call('write', [refused, header(1)])).toMatchObject({
      asked: 2,
      outcome: header(1),
    });
    const { outcome, asked } = await call('write', [dropped, header(1)]);
    expect(asked).toBe(1);
    expect(outcome).toBeInstanceOf(StoreUnavailable);
    expect(outcome).toMatchObject({ mayHaveHappened: true });
  });

  test('D17: a lost leader of the store, mislabelled, is asked elsewhere', async () => {
    const answers = [grpc(2, 'not a primary lessor'), header(1)];
    expect(await call('harmless', answers)).toMatchObject({ asked: 2, outcome: header(1) });
  });

  test('a final error is not retried', async () => {
    const noSpace = await call('write', [grpc(8, 'etcdserver: mvcc: database space exceeded')]);
    expect(noSpace.outcome).toBeInstanceOf(StoreRefused);
    const noLease = await call('write', [grpc(5, 'etcdserver: requested lease not found')]);
    expect(noLease.outcome).toBeInstanceOf(LeaseGone);
    expect([noSpace.asked, noLease.asked]).toEqual([1, 1]);
  });

  test('an unresponsive endpoint times out, and the next one responds', async () => {
    const { outcome, asked } = await call('read', ['never', header(1)], {
      attemptMs: 200,
      timeoutMs: 10_000,
    });
    expect({ outcome, asked }).toEqual({ outcome: header(1), asked: 2 });
    const silent = await call('read', ['never', 'never', 'never', 'never', 'never', 'never'], {
      attemptMs: 100,
    });
    expect(silent.outcome).toMatchObject({ name: 'StoreUnavailable', mayHaveHappened: false });
  });

  test('the reason is not lost when the end of the call cuts the last attempt short', async () => {
    const dropped = [grpc(14, 'Connection dropped'), grpc(14, 'Connection refused')];
    const options = { timeoutMs: 1000, attemptMs: 5000 };
    const { outcome } = await call('read', [...dropped, 'never'], options);
    expect(String(outcome)).toMatch(/Connection dropped.*; .*Connection refused/);
  });

  test('an endpoint that does not answer the probe is not asked', async () => {
    for (const fake of fakes) fake.status = 500;
    const { outcome, asked } = await call('write', [header(1)]);
    expect(outcome).toMatchObject({ name: 'StoreUnavailable', mayHaveHappened: false });
    expect(asked).toBe(0);
    for (const fake of fakes) fake.status = 200;
    expect((await call('write', [header(1)])).outcome).toEqual(header(1));
  });

  test('only a suspect endpoint is probed, and again after each failure', async () => {
    await call('read', [header(1)]);
    await call('read', [header(1)]);
    expect(fakes.map(({ probes }) => probes)).toEqual([1, 0]);
    await call('read', [grpc(14, 'Connection dropped'), header(1)]);
    expect(fakes.map(({ probes }) => probes)).toEqual([1, 1]);
    await call('read', [grpc(14, 'Connection dropped'), header(1)]);
    expect(fakes.map(({ probes }) => probes)).toEqual([2, 1]);
  });

  test('D19: a stale login is renewed once, also for a write', async () => {
    const denied = (): Error => grpc(16, 'etcdserver: invalid auth token');
    expect(await call('write', [denied(), header(1)])).toMatchObject({
      asked: 2,
      outcome: header(1),
    });
    const { outcome, asked } = await call('write', [denied(), denied(), header(1)]);
    expect(asked).toBe(2);
    expect(outcome).toMatchObject({ name: 'StoreRefused', code: 'UNAUTHENTICATED' });
  });

  test('a denied permission does not cause a new login for each attempt', async () => {
    const denied = (): Error => grpc(7, 'etcdserver: permission denied');
    const refused = { name: 'StoreRefused', code: 'PERMISSION_DENIED' };
    // The first denial may be due to an old token.
    expect(await call('write', [denied(), denied()])).toMatchObject({ asked: 2, outcome: refused });
    const { probes } = fakes[0] as FakeEndpoint;
    for (let round = 0; round < 3; round += 1)
      expect(await call('write', [denied()])).toMatchObject({ asked: 1, outcome: refused });
    expect(fakes[0]?.probes).toBe(probes);
    // A new login is still made for errors that it can fix.
    const stale = grpc(16, 'etcdserver: invalid auth token');
    expect(await call('write', [stale, header(1)])).toMatchObject({ outcome: header(1) });
  });

  test('a rejected password is retried with a growing delay', async () => {
    endpoints.close();
    const clock = new ManualClock();
    const urls = fakes.map(({ url }) => url);
    endpoints = new Endpoints({ urls }, clock);
    const wrong = (): Error =>
      grpc(3, 'etcdserver: authentication failed, invalid user ID or password');
    const refused = { name: 'StoreRefused', code: 'UNAUTHENTICATED' };
    const triesIn = async (ms: number): Promise<number> => {
      let tries = 0;
      for (const end = clock.now() + ms; clock.now() < end; clock.advance(200)) {
        const { outcome, asked } = await call('write', [wrong()]);
        expect(outcome).toMatchObject(refused);
        tries += asked;
      }
      return tries;
    };
    expect(await triesIn(10_000)).toBe(5);
    expect(await triesIn(60_000)).toBeLessThan(9);
    expect(endpoints.refusal('watch')).toMatchObject(refused);
    clock.advance(8000);
    expect((await call('write', [header(1)])).outcome).toEqual(header(1));
    // A successful request resets the backoff.
    expect(await triesIn(400)).toBe(1);
    expect((await call('write', [header(1)])).asked).toBe(0);
    clock.advance(500);
    expect((await call('write', [header(1)])).asked).toBe(1);
  });

  test('an empty list of URLs is an error', () => {
    expect(() => new Endpoints({ urls: [] }, new RealClock())).toThrow('no endpoint');
  });
});

it('names an endpoint once when its probe fails', async () => {
  for (const fake of fakes) fake.server.close();
  const failure = await endpoints
    .call('read', 'read', { timeoutMs: 400 }, () => Promise.reject(new Error('sent')))
    .catch(String);
  expect(failure).toContain(`etcd: read: ${fakes[0]?.url}/version: `);
});

describe('a request that is late', () => {
  const PATIENT = { timeoutMs: 600_000, attemptMs: 600_000 };
  beforeEach(() => call('read', [header(7)]));

  test('a read also goes to the next endpoint, which then gets the writes', async () => {
    const read = await call('read', ['never', header(7)], PATIENT);
    expect(read).toEqual({ outcome: header(7), asked: 2 });
    await call('write', [header(7)]);
    expect(endpoints.preferred?.url).toBe(fakes[1]?.url);
  });

  test('a write goes nowhere else', async () => {
    const { outcome, asked } = await call('write', ['never', header(7)]);
    expect([outcome, asked]).toMatchObject([{ mayHaveHappened: true }, 1]);
  });

  test.each([
    ['from an earlier term (S3)', header(6)],
    ['from another etcd cluster', header(7, 10, '2')],
  ])('an answer %s does not overtake it', async (_name, answer) => {
    const { outcome } = await call('read', ['never', answer], { attemptMs: 600_000 });
    expect(outcome).toBeInstanceOf(StoreUnavailable);
  });

  test('a read that an election in etcd ends is repeated on the same connection', async () => {
    const { outcome } = await call('read', [grpc(14, 'etcdserver: leader changed'), header(8)]);
    expect([outcome, endpoints.preferred?.url]).toEqual([header(8), fakes[0]?.url]);
    expect(fakes[0]?.probes).toBe(1);
  });
});

describe('a short-lived client', () => {
  /** The first endpoint answers its probes this late. */
  function connect(count: number, lateMs: number): void {
    endpoints.close();
    const clock = new RealClock();
    fakes[0]?.server.removeAllListeners('request').on('request', (_request, response) => {
      clock.after(lateMs, () => response.end('{}'));
    });
    const urls = fakes.slice(0, count).map(({ url }) => url);
    endpoints = new Endpoints({ urls, shortLived: true }, clock);
  }

  it('uses a connection that takes most of the time of its call', { timeout: 15_000 }, async () => {
    connect(1, 3000);
    expect((await call('read', [header(7)], { timeoutMs: 5000 })).outcome).toEqual(header(7));
  });

  it('waits for a read that takes longer than one attempt', { timeout: 15_000 }, async () => {
    connect(1, 0);
    const late = () => new RealClock().wait(1400).then(() => header(7));
    expect(await endpoints.call('test', 'read', { timeoutMs: 10_000 }, late)).toEqual(header(7));
  });

  it('says how long it has tried, and not only how long one attempt took', async () => {
    connect(1, 3000);
    const { outcome } = await call('read', [header(7)], { timeoutMs: 1000 });
    expect(String(outcome)).toContain('test (tried for 1 s)');
  });

  it('tries the next endpoint meanwhile', async () => {
    connect(2, 3000);
    await call('read', [header(7)], { timeoutMs: 5000 });
    expect(endpoints.preferred?.url).toBe(fakes[1]?.url);
  });
});
