/** A data directory is changed only if it is readable and belongs to this cluster (S4, S7). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

describe('a data directory', () => {
  it("S7: another cluster's directory is left alone, with exit code 1", () => {
    const foreign = given.known(given.control({ systemIdentifier: '1' }));
    const decision = decide(
      given.replica({ postgres: given.stopped('shut down', { control: foreign }) }),
    );
    expect(decision.rule).toBe('join.other-cluster');
    expect(decision.steps).toEqual([
      { do: 'exit', code: 1, message: expect.stringContaining('another cluster') },
    ]);
  });

  it('the log says how to proceed when all are empty and etcd still has the keys of a cluster', () => {
    const empty = { dataDirectory: { kind: 'empty' }, control: given.unknown('empty') } as const;
    const nobody = given.leaderless({ members: [] });
    const seen = given.contender({
      cluster: given.known(nobody),
      postgres: given.stopped('shut down', empty),
      peers: [],
    });
    const { rule, why } = decide(seen);
    expect(rule).toBe('join.wait-for-leader');
    expect(why).toMatch(/system identifier \d+, .*start a member that does.*tenurectl remove/);
    const there = decide({ ...seen, cluster: given.known(given.leaderless({})) });
    expect(there.why, 'somebody has the data').toBe('waiting for leader to bootstrap');
  });

  it('a slow disk does not make the daemon exit at startup', () => {
    const postgres = given.stopped('shut down', {
      dataDirectory: { kind: 'unreadable', why: 'data directory: no answer in 1500 ms' },
      control: given.unknown('no answer'),
      diskPendingSince: given.NOW - 1500,
    });
    const { rule, steps, why } = decide(given.replica({ postgres, memory: given.memory() }));
    expect({ rule, steps }).toEqual({ rule: 'join.unreadable', steps: [] });
    expect(why, 'a starved daemon sees the same').toMatch(/overloaded or its disk is slow/);
  });

  it('S4: an unreadable directory is not an empty one', () => {
    const postgres = given.stopped('shut down', {
      dataDirectory: { kind: 'unreadable', why: 'EACCES' },
      control: given.unknown('EACCES'),
    });
    expect(decide(given.replica({ postgres, memory: given.memory() })).steps).toEqual([
      { do: 'exit', code: 1, message: expect.stringContaining('EACCES') },
    ]);
    const late = { kind: 'unreadable', why: 'no answer in 1500 ms', late: true } as const;
    const waiting = { ...postgres, dataDirectory: late };
    const decided = decide(given.replica({ postgres: waiting, memory: given.memory() }));
    expect(decided).toMatchObject({ rule: 'join.unreadable', steps: [] });
    const ran = given.memory({ lastRole: 'replica' });
    expect(
      decide(
        given.replica({
          postgres: {
            ...postgres,
            postmaster: { kind: 'alive', pid: 1, startTicks: 1, adopted: true },
          },
          memory: ran,
        }),
      ).steps,
    ).toEqual([]);
  });
});
