/** One fault, from its beginning until the cluster is whole again, and what the verdict needs to know of it. */
import { cpus, loadavg } from 'node:os';
import { messageOf } from '../../src/base/errors.ts';
import { isAlive, type Node, pause, waitFor } from '../../test/support/lab/index.ts';
import { longestGap } from '../../test/support/lab/writer.ts';
import { waitForVoters } from '../lib/takeover.ts';
import { watchCopies } from './copies.ts';
import { type Disturbances, disturbances, findChange } from './disturbances.ts';
import { type FaultName, inject } from './faults.ts';
import type { History } from './history.ts';
import { isSynchronous, type Mode } from './modes.ts';
import { keyOf, TABLE } from './rows.ts';
import { POOLER, PROXY, type Scene } from './scene.ts';
import { pick, type Undo } from './site.ts';
import { type Evidence, type Expectation, healsWithinMs, judge } from './verdict.ts';
import { differingContents, Witnesses } from './witnesses.ts';

/** Waited on beyond what is allowed, so that late is told from never. */
const PATIENCE_MS = 60_000;
/** The rows of this time before a round's end are judged with the next fault too. */
const BEFORE_MS = 2000;
/** The successor acknowledges this many writes through HAProxy while the fault lasts. */
const WRITES_DURING_FAULT = 20;

export interface Case {
  readonly title: string;
  readonly kind: FaultName;
  /** Default: the primary. */
  readonly who?: 'primary' | 'standby';
  /** In [0, 1): which of several, how far, how much. */
  readonly amount?: number;
  /** A time in ms, or until the primary is replaced. */
  readonly lasts: number | Replacement;
  /** Beyond the guarantees, which every round checks. */
  readonly expects: readonly Expectation[];
  /** The outage and the failed statements are those of the writer that goes through PgBouncer. */
  readonly pooled?: boolean;
  /** Afterwards all nodes must hold the same rows. */
  readonly comparesNodes?: boolean;
  /** So many rows are written before the fault and after the recovery, so that a late consequence shows. */
  readonly rowsAround?: number;
  /** Runs before the fault's time is taken. */
  prepare?(node: Node): Promise<void>;
}

interface Replacement {
  /** `the key moves`: the old primary returns during the promotion. */
  readonly until: 'the key moves' | 'the successor writes';
  /** How much longer, so that an old primary that still answers is caught. */
  readonly lingersMs?: number;
  /** The fault ends if the key has not moved by then. Without it, the key must move. */
  readonly atMostMs?: number;
}

export interface Round extends Disturbances {
  /** From 0. */
  readonly number: number;
  readonly mode: Mode;
  readonly network: 'namespaces' | 'loopback';
  readonly fault: string;
  readonly kind: FaultName;
  readonly on: string;
  readonly durationMs: number;
  readonly endedEarly: boolean;
  readonly oldLeader: string;
  readonly newLeader: string;
  /** From the start of the fault to the change of the leader key; null if there was no takeover. */
  readonly takeoverMs: number | null;
  /** Longest time between two acknowledgements. */
  readonly outageMs: number;
  /** From the start of the fault to the old primary's last answer to a client of the lists. */
  readonly silentAfterMs: number;
  /** From the end of the fault; null if the cluster did not recover. */
  readonly healedMs: number | null;
  /** One-minute load average per processor. */
  readonly load: number;
  readonly acknowledged: number;
  readonly failedStatements: number;
  /** Commits that returned the warning that no standby has them; not counted as acknowledged. */
  readonly cancelledWaits: number;
  readonly lost: number;
  /** From the first lost write to the last write of its server. */
  readonly lostBytes: number;
  readonly lostMs: number;
  /** Lost rows that a standby had received, where a case expects none. */
  readonly lostThoughReceived: number;
  /** Writes acknowledged by a second node within 50 ms of being unfrozen. */
  readonly excused: number;
  readonly violations: readonly string[];
  readonly onlyLate: boolean;
}

export async function play(scene: Scene, one: Case, number: number): Promise<Round> {
  const { who = 'primary', amount = 0, rowsAround = 0, lasts } = one;
  const writer = one.pooled ? POOLER : PROXY;
  // A takeover needs them.
  if (isSynchronous(scene.mode)) await waitForVoters(scene.cluster, scene.deadlineMs, scene.mode);
  const old = await scene.primary();
  const node = who === 'primary' ? old : pick(scene.cluster.others(old.name), amount);
  await one.prepare?.(node);
  await scene.writes(rowsAround, { writer });
  const witnesses = await Witnesses.open(scene.cluster, old, one.expects);
  const postmaster = old.postmaster();
  const before = countsOf(scene, writer);
  const others = scene.cluster.others(node.name).map((other) => () => other.connect());
  const copies = one.expects.includes('a copy elsewhere') && watchCopies(node.name, others);

  const from = performance.now();
  const undo = await inject(one.kind, scene, node, amount);
  const injectedAt = performance.now();
  const receiving = witnesses.received();
  let undoneAt = injectedAt;
  await endure(scene, one, old, from, async () => {
    // Before the old primary returns and anything is rewound.
    if (lasts !== 0) await receiving;
    await undo();
    undoneAt = performance.now();
  });
  const { healedMs, leader, error } = await recover(scene, one, old, undoneAt);
  if (healedMs !== null) await scene.writes(rowsAround, { writer });

  const after = countsOf(scene, writer);
  const lastAnswer = scene.lists.transactions.findLast((last) => last.node === old.name);
  const observed = {
    healedMs,
    stayed: leader === old,
    postmasterLives: postmaster !== undefined && isAlive(postmaster),
    failed: { statements: after.failed - before.failed, lastError: after.lastError },
    received: await receiving,
    endedSessions: await witnesses.close(),
    soleCopies: copies ? await copies(scene.history().acknowledged) : 0,
  };
  return {
    number,
    mode: scene.mode,
    network: scene.network === null ? 'loopback' : 'namespaces',
    fault: one.title,
    kind: one.kind,
    on: `${node.name} (${who})`,
    durationMs: Math.round(typeof lasts === 'number' ? lasts : undoneAt - from),
    endedEarly: typeof lasts === 'object' && lasts.until === 'the key moves',
    oldLeader: old.name,
    newLeader: leader.name,
    silentAfterMs: Math.round(Math.max(0, (lastAnswer?.endedAt ?? 0) - injectedAt)),
    healedMs,
    failedStatements: observed.failed.statements,
    cancelledWaits: after.cancelledWaits - before.cancelledWaits,
    ...(await assess(scene, one, { old, from, writer, error }, observed)),
  };
}

interface Course extends Pick<Recovery, 'error'> {
  readonly old: Node;
  readonly from: number;
  readonly writer: string;
}

type Observed = Pick<
  Evidence,
  'healedMs' | 'stayed' | 'postmasterLives' | 'failed' | 'received' | 'endedSessions' | 'soleCopies'
>;

/** Judges everything that has happened since the previous round. */
async function assess(scene: Scene, one: Case, course: Course, observed: Observed) {
  const { old, from, writer, error } = course;
  const { mode, judgedUntil } = scene;
  const until = performance.now();
  const history = scene.history();
  const change = findChange(history.holdings, old.name, from);
  const changes = history.holdings.filter(({ at }) => at > judgedUntil);
  const times = history.acknowledged.filter((write) => write.writer === writer).map(({ at }) => at);
  const evidence: Evidence = {
    ...observed,
    mode,
    kind: one.kind,
    expects: one.expects,
    history,
    load: loadPerProcessor(),
    tookOver: Boolean(change?.holder),
    outageMs: Math.round(longestGap(times, from, until).ms),
    disturbances: disturbances(scene.newLogs(), changes, old.name),
    present: error ? () => true : await rowsOf(scene, history),
    others: error ? [error] : await checkContents(scene, one, history),
  };
  const { loss, afterThaw, ...verdict } = judge(evidence);
  const lost = new Set(loss.writes);
  scene.keepOnly((write) => write.at >= until - BEFORE_MS && !lost.has(write));
  scene.judgedUntil = until;
  return {
    takeoverMs: change?.holder ? Math.round(change.at - from) : null,
    outageMs: evidence.outageMs,
    load: Math.round(evidence.load * 10) / 10,
    acknowledged: history.acknowledged.filter(({ at }) => at > judgedUntil).length,
    lost: loss.writes.length,
    lostBytes: loss.bytes,
    lostMs: Math.round(loss.ms),
    excused: afterThaw,
    ...evidence.disturbances,
    ...verdict,
  };
}

/** Lets the fault last as long as its case says, and ends it. */
async function endure(
  scene: Scene,
  { lasts }: Case,
  old: Node,
  from: number,
  end: Undo,
): Promise<void> {
  if (typeof lasts === 'number') return await pause(lasts).then(end);
  const { until, lingersMs = 0, atMostMs } = lasts;
  const change = await waitFor('the leader key to move', atMostMs ?? scene.deadlineMs, () =>
    findChange(scene.history().holdings, old.name, from),
  ).catch((error: unknown) => {
    if (atMostMs === undefined) throw error;
  });
  // After a lease has ended, the old primary may win the election.
  if (!change || (until === 'the key moves' && change.holder === null)) return await end();
  if (until === 'the key moves') await end();
  await scene.writes(WRITES_DURING_FAULT, { not: old.name });
  if (until === 'the successor writes') await pause(lingersMs).then(end);
}

interface Recovery {
  readonly leader: Node;
  readonly healedMs: number | null;
  readonly error?: string | undefined;
}

async function recover(scene: Scene, one: Case, old: Node, since: number): Promise<Recovery> {
  const deadlineMs = one.expects.includes('timely recovery')
    ? healsWithinMs(one.kind, loadPerProcessor()) + PATIENCE_MS
    : scene.deadlineMs;
  try {
    const leader = await scene.whole(deadlineMs);
    return { leader, healedMs: Math.round(performance.now() - since) };
  } catch (error) {
    return { leader: old, healedMs: null, error: messageOf(error) };
  }
}

/** The violations that the lists and the nodes' rows show. */
async function checkContents(scene: Scene, one: Case, history: History): Promise<string[]> {
  const { violations } = await scene.lists.judge((sql) => scene.query(sql), scene.thaws);
  return [...violations, ...(one.comparesNodes ? await differingContents(scene, history) : [])];
}

const loadPerProcessor = (): number => (loadavg()[0] ?? 0) / cpus().length;

const countsOf = ({ writers }: Scene, name: string) => ({
  failed: writers.get(name)?.unknown.length ?? 0,
  lastError: writers.get(name)?.lastError ?? 'none',
  cancelledWaits: [...writers.values()].reduce((sum, one) => sum + one.cancelledWaits, 0),
});

/** Whether the cluster has a write that was acknowledged in this history, as its primary sees it. */
async function rowsOf(
  scene: Scene,
  { acknowledged }: History,
): Promise<(writer: string, id: number) => boolean> {
  const rows = await scene.query<{ writer: string; id: number }>(
    `SELECT writer, id FROM ${TABLE} JOIN unnest($1::text[], $2::bigint[]) told (writer, id) USING (writer, id)`,
    [acknowledged.map(({ writer }) => writer), acknowledged.map(({ id }) => id)],
  );
  const found = new Set(rows.map(keyOf));
  return (writer, id) => found.has(keyOf({ writer, id }));
}
