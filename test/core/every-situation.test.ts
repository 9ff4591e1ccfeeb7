/** Field D66: no situation without a rule, no rule that never applies, no decision that cannot be carried out. */

import { describe, expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { promotionPending } from '../../src/core/leader/pending-promotion.ts';
import type { Decision, Observation } from '../../src/core/model/model.ts';
import { RULES } from '../../src/core/model/rules.ts';
import { primaryCases, repairCases, sourceCases } from './damage/cases.ts';
import { cases as fastForwardCases } from './election/fast-forward-cases.ts';
import { unpromotableCases } from './election/unpromotable-cases.ts';
import { degradedCases } from './leader/degraded-cases.ts';
import * as given from './observations.ts';
import { servers } from './servers.ts';
import { all } from './situations.ts';
import { cases as standbyCases } from './standby-cluster/cases.ts';
import { cases as takeoverCases } from './takeover/cases.ts';

const KILLS = new Set(['killEverything', 'killOrphans']);
/** Whether the local server may acknowledge commits while the key is free, now or after its promotion (S1). */
function leavesWriters({ steps }: Decision, { postgres, memory }: Observation): boolean {
  const freed = steps.findIndex((step) => step.do === 'resign');
  if (freed < 0 || steps.slice(0, freed).some((step) => KILLS.has(step.do))) return false;
  const { postmaster, orphans, sql } = postgres;
  if (postmaster.kind === 'none') return orphans > 0;
  return !sql.known || !sql.value.inRecovery || promotionPending(postgres, memory.promotionAsked);
}

function* situations(): Generator<Observation> {
  yield* all();
  yield* [...primaryCases, ...repairCases, ...sourceCases].map((one) => one.observation);
  const paused = given.standbySql('n1', { walReceiver: null, replayPaused: true });
  const detached = { leader: 'n1', since: 0, sample: { lsn: 5000, at: 0 }, slow: false };
  const memory = given.memory({ notStreamingSince: 0, detached });
  yield given.replica({ memory, postgres: given.running(paused) });
  yield given.replica({ memory, postgres: given.running(paused, { walDiskFull: true }) });
  const damagedFiles = 'global/pg_control is missing';
  yield given.replica({ postgres: given.stopped('shut down in recovery', { damagedFiles }) });
  const brokenLogins = { part: 'shared-memory', error: '', forMs: 60_000, triedAt: 0 } as const;
  yield given.replica({ postgres: given.running(given.standbySql(), { brokenLogins }) });
  yield given.replica({
    settings: given.settings({ logicalSlots: [{ name: 'a', database: 'b', plugin: 'c' }] }),
    postgres: given.running(given.standbySql(), { copyableSlots: { names: ['a'], since: 0 } }),
  });
  yield given.leader({
    postgres: given.running(given.standbySql()),
    memory: given.memory({ wal: { wholeAt: null, unverifiedSince: given.NOW } }),
  });
  yield given.leader({
    postgres: given.stopped('in production', { orphans: 1 }),
    memory: given.memory({ wal: { wholeAt: null, unverifiedSince: given.NOW } }),
  });
  yield given.leader({
    postgres: given.stopped('in production'),
    job: {
      ...given.ended('start', true),
      role: 'standby',
      door: true,
      startedAt: 0,
      outcome: null,
    },
  });
  yield given.leader({
    postgres: given.stopped('in production'),
    memory: given.memory({ lastRole: 'primary', crashes: [1, 2, 3].map((ago) => given.NOW - ago) }),
  });
  yield given.leader({
    postgres: given.running(given.standbySql()),
    job: {
      kind: 'promote',
      detail: '',
      stage: 'other',
      phase: 'promoting',
      startedAt: given.NOW - 60_000,
      outcome: null,
    },
  });
  yield given.contender({
    peers: [{ ...given.silent('n3'), told: { claimed: 2, holder: 'n3' } }],
    memory: given.memory({
      lastLeader: { name: 'n1', leaseId: '7', tenure: true, modRevision: 5 },
      leaderlessSince: given.NOW,
    }),
  });
  yield* [
    ...standbyCases,
    ...takeoverCases,
    ...fastForwardCases,
    ...unpromotableCases,
    ...degradedCases,
  ].map(({ observation }) => observation);
}

/** Not decided by the ordered rules in decide.ts, and tested elsewhere. */
const OUTSIDE_THE_TABLE =
  /^(blind\..*|leave\.stopped-blind|replication\.end-sender|start\.refused|loop\.error|none)$/;

describe('every situation', () => {
  it('has a rule, a reason, at most one job, and steps that can be carried out', () => {
    const used = new Set<string>();
    let count = 0;
    for (const observation of situations()) {
      const decision = decide(observation);
      count += 1;
      used.add(decision.rule);
      if (decision.rule === 'none') expect.fail(`no rule for ${JSON.stringify(observation)}`);
      if (decision.why === '') expect.fail(`${decision.rule} gives no reason`);
      if (!(decision.wakeInMs >= 0 && decision.wakeInMs <= 10_000))
        expect.fail(`${decision.rule} waits ${decision.wakeInMs} ms`);
      const begun = decision.steps.filter((step) => step.do === 'startJob');
      const busy = observation.job !== null && observation.job.outcome === null;
      if (begun.length > (busy ? 0 : 1)) expect.fail(`${decision.rule} begins a second job (S9)`);
      const leads = decision.steps.some(
        (step) =>
          step.do === 'startJob' &&
          (step.job.kind === 'promote' ||
            ((step.job.kind === 'start' || step.job.kind === 'restart') &&
              step.job.as === 'primary')),
      );
      const wins = decision.steps.some((step) => step.do === 'campaign');
      if (
        leads &&
        !wins &&
        !(observation.lease.holdsLeaderKey && (observation.lease.deadline ?? 0) > observation.now)
      ) {
        expect.fail(`${decision.rule} makes a primary without a proven lease (S1)`);
      }
      const byOperator = ['paused.candidate', 'paused.finish', 'request.restart'].includes(
        decision.rule,
      );
      if (leads && observation.settings.paused && !byOperator)
        expect.fail(`${decision.rule} promotes in pause`);
      // In pause, the primary of another cluster may keep running: it does not serve this cluster's clients.
      if (leavesWriters(decision, observation) && decision.rule !== 'join.other-cluster')
        expect.fail(
          `${decision.rule} frees the key beside ${JSON.stringify(observation.postgres)}`,
        );
      if (leads && observation.postgres.interrupted !== null)
        expect.fail(`${decision.rule} starts a directory that is not whole (S7)`);
    }
    expect(count).toBeGreaterThan(100_000);
    const dead = Object.keys(RULES).filter((id) => !used.has(id) && !OUTSIDE_THE_TABLE.test(id));
    expect(dead).toEqual([]);
  }, 180_000);

  it('is decided the same way twice', () => {
    for (const postgres of servers) {
      const observation = given.replica({ postgres });
      expect(decide(observation)).toEqual(decide(structuredClone(observation)));
    }
  });
});
