/** The steps of synchronous replication check their preconditions again (rules S2, S5). */
import { beforeEach, describe, expect, it } from 'vitest';
import type { MemoryEvent } from '../../../src/core/memory/transitions.ts';
import type { Step } from '../../../src/core/model/model.ts';
import { Act, type ActOptions } from '../../../src/ha/act/act.ts';
import * as given from '../../core/observations.ts';

let events: MemoryEvent[];
let deadline: number | null;
let leads: boolean;
let postgres: () => Promise<{ names: string; flushedLsn: number | null }>;
let store: () => Promise<boolean>;
let calls: string[];

beforeEach(() => {
  events = [];
  calls = [];
  deadline = 1000;
  leads = true;
  postgres = async () => ({ names: '"n2"', flushedLsn: 77 });
  store = async () => true;
});

function act(step: Step): Promise<void> {
  const options = {
    clock: { now: () => 500 },
    lease: {
      get leadership() {
        return leads ? { leaseId: '1', modRevision: 1 } : null;
      },
      facts: () => ({ ...given.leaderLease(), deadline }),
    },
    postgres: {
      setSynchronousNames: () => {
        calls.push('names');
        return postgres();
      },
    },
    store: {
      writeSync: () => {
        calls.push('sync');
        return store();
      },
    },
  } as unknown as ActOptions;
  return new Act(options).carryOut(step, given.leader(), events);
}

const namesReported = () => events.map((event) => event.kind === 'names-in-force' && event.inForce);
const writesSettled = () => events.map((event) => event.kind === 'sync-write' && event.settled);

const names: Step = { do: 'setSynchronousNames', names: '"n2"' };
const sync: Step = {
  do: 'writeSync',
  content: { leader: 'n1', standbys: ['n2'], quorum: 0 },
  modRevision: 4,
};

describe('setting names', () => {
  it('reports the names in force as unknown first, then the new ones', async () => {
    await act(names);
    expect(namesReported()).toEqual([null, { names: '"n2"', lsn: 77, ofUser: false }]);
  });

  it('leaves the names in force unknown if they may take effect late', async () => {
    postgres = () => Promise.reject(new Error('not in time'));
    await expect(act(names)).rejects.toThrow('not in time');
    expect(namesReported()).toEqual([null]);
  });

  it.each([
    ['after the deadline', 500, true],
    ['without a proven lease', null, true],
    ['without the leader key', 1000, false],
  ])('S2: touches nothing %s', async (_when, until, holdsKey) => {
    deadline = until;
    leads = holdsKey;
    await expect(act(names)).rejects.toThrow();
    expect(calls).toEqual([]);
  });

  it('on a standby, before its promotion, says that nothing was acknowledged under others', async () => {
    postgres = async () => ({ names: '"n2"', flushedLsn: null });
    await act(names);
    expect(namesReported()).toEqual([null, { names: '"n2"', lsn: null, ofUser: false }]);
  });
});

describe('D39: letting clients in', () => {
  it('does not block other steps when it fails, and logs the error once', async () => {
    const said: string[] = [];
    let works = false;
    const acting = new Act({
      postgres: {
        openClientGate: async () => {
          if (!works) throw new Error('pg_hba.conf, line 3');
        },
      },
      log: (_level: string, text: string) => said.push(text),
    } as unknown as ActOptions);
    await acting.carryOut({ do: 'openDoor' }, given.leader(), []);
    await acting.carryOut({ do: 'openDoor' }, given.leader(), []);
    expect(said).toEqual([
      'could not restore client access in pg_hba.conf: Error: pg_hba.conf, line 3',
    ]);
    works = true;
    await acting.carryOut({ do: 'openDoor' }, given.leader(), []);
    expect(said.at(-1)).toBe('pg_hba.conf admits clients again');
  });
});

describe('writing /sync', () => {
  it('is settled by any reply', async () => {
    await act(sync);
    expect(writesSettled()).toEqual([false, true]);
    store = async () => false;
    await expect(act(sync)).rejects.toThrow('/sync has changed');
    expect(writesSettled().slice(2)).toEqual([false, true]);
  });

  it('stays unsettled without a reply', async () => {
    store = () => Promise.reject(new Error('no answer'));
    await expect(act(sync)).rejects.toThrow('no answer');
    expect(writesSettled()).toEqual([false]);
  });

  it('needs the leader key', async () => {
    leads = false;
    await expect(act(sync)).rejects.toThrow('no longer the leader');
    expect(calls).toEqual([]);
  });
});
