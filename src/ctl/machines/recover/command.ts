/** `tenurectl recover`: plans, stops the survivors, records the decision, and then runs the steps. */

import { readFile } from 'node:fs/promises';
import { clock } from '../../../base/clock.ts';
import { invalid } from '../../../base/errors.ts';
import { removeIfThere } from '../../../base/files.ts';
import { MOVE_AWAY, readJson, writeJson } from '../../../base/json-file.ts';
import { pollUntil } from '../../../base/wait.ts';
import { withClusterBackup } from '../../../config/cluster-backup.ts';
import { effectiveSettings } from '../../../config/index.ts';
import { isDrained } from '../../../core/model/drain.ts';
import { staysOutOfRace } from '../../../core/model/tags.ts';
import { NAMESPACE, withCluster } from '../../../machines/cluster.ts';
import { recoveryFiles } from '../../../machines/recovery/files.ts';
import { type Hold, readHold, releaseHold } from '../../../machines/recovery/hold.ts';
import { registryOf, viewOf } from '../../../machines/recovery/kept-keys.ts';
import { findExclusion } from '../../../machines/recovery/left-out.ts';
import { daemonConfig } from '../../../machines/recovery/local-server.ts';
import { lastLocalCommit, openWal } from '../../../machines/recovery/local-wal.ts';
import { noticesIn, signNotice } from '../../../machines/recovery/notice.ts';
import { readEtcdAt } from '../../../machines/recovery/notice-exchange.ts';
import {
  type Data,
  HOLD,
  type Moves,
  ownReport,
  RELEASE_HOLD,
} from '../../../machines/recovery/report.ts';
import { EMPTY_REGISTRY } from '../../../machines/registry.ts';
import { whyLockedOut } from '../../../machines/rotation/missed.ts';
import { type Machine, readMachine } from '../../../machines/settings.ts';
import { confirmName } from '../../../procedures/runner.ts';
import { refuseProblems, runSteps, type Step } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { keysOf } from '../../../store/codec/keys.ts';
import type { RecoverOptions } from '../arguments.ts';
import { issueToken, joinAdvice } from '../join-tokens.ts';
import { addressFrom, nameFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { hostFrom, startServices } from '../setup/install.ts';
import { inspectArchive } from './archive.ts';
import { openArchive } from './archive-access.ts';
import { continuationOf, hasExpired } from './continuation.ts';
import { newKeys, noticeOf } from './new-keys.ts';
import { askSite, isReplaced, siteVerdict } from './other-site.ts';
import { holdOwnMachine, lockMachine } from './own-machine.ts';
import { recoveryProblems, type Situation, type Survivor, situationOf, verdictOf } from './plan.ts';
import { evidenceRefusals, type Plan, planText } from './plan-text.ts';
import { type RecoveryRecord, recordSchema } from './record.ts';
import { PROMOTION_STEP, type RecoveryHost, recoverySteps } from './steps.ts';
import { type Answer, askAddress, askSurvivor, survey } from './survey.ts';

const REPORT_MS = 10_000;
const TOKEN_MS = 3_600_000;
/** How long the new etcd may take to start after a reboot. */
const ETCD_START_MS = 20_000;
const POLL_MS = 250;

export async function recover(options: RecoverOptions, terminal: Terminal): Promise<void> {
  const { address: _moves, ...setup } = options;
  const context = { ...(await hostFrom(setup, terminal, [])), timeout: options.timeout };
  const machine = await readMachine(context.layout);
  const moves = movesFrom(options.address ?? [], machine.name);
  if (!machine.cluster.own_etcd)
    throw new Error('this cluster uses an external etcd; follow docs/recovery/external-etcd.md');
  if (machine.witness)
    throw new Error(
      'a witness has no data; run this on a database machine or, if none is left, tenurectl init --restore-from on a new one',
    );
  await lockMachine(machine);
  const earlier = await unfinishedRecovery(machine);
  const plan = earlier
    ? await confirmedContinuation(context, machine, earlier, options)
    : await confirmedPlan(context, machine, moves, options);
  const record = 'done' in plan ? plan : await recordOf(machine, plan);
  const file = recoveryFiles(context.layout).record;
  const stop: Step = {
    title: 'Stop etcd and PostgreSQL on the survivors',
    run: async () => {
      if (!('done' in plan)) await holdSurvivors(context, machine, plan, record.hold);
      await writeJson(file, record);
      await startServices(context, machine);
    },
  };
  // The flag may be there only because an interrupted command is repeated, so the replay is always tried first.
  const mayGiveUp = earlier !== null && options.ignoreArchive === true;
  const steps = recoverySteps(context, record, mayGiveUp).map(({ title, run }, index) => ({
    title,
    run: async () => {
      if (index < record.done) return;
      await run();
      await writeJson(file, { ...record, done: index + 1 });
    },
  }));
  if (!(await runSteps(terminal, [stop, ...steps], options.dryRun))) return;
  await report(context, record);
  await removeIfThere(file);
}

/** `IP` alone is this machine's. */
export function movesFrom(texts: readonly string[], own: string): Moves {
  const moves: Moves = [];
  for (const text of texts.flatMap((one) => one.split(','))) {
    const [, name = own, address = ''] = /^(?:([^=]*)=)?(.*)$/.exec(text.trim()) ?? [];
    if (moves.some((one) => one.name === name))
      throw invalid('--address', text, 'one address for each machine');
    moves.push({ name: nameFrom('--address', name), address: addressFrom(address) });
  }
  return moves;
}

/** Null also if the etcd of that recovery has been lost in turn. */
async function unfinishedRecovery(machine: Machine): Promise<RecoveryRecord | null> {
  const { layout, address, peers } = machine;
  const record = await readJson(recoveryFiles(layout).record, recordSchema, MOVE_AWAY);
  if (record === null || record.notice.time < (machine.cluster.recovered_at ?? 0)) return null;
  const exclusion = await findExclusion(machine, [
    ...peers,
    ...record.notice.lost.map((one) => one.address),
  ]);
  if (exclusion !== null) throw new Error(exclusion.message);
  const hold = await readHold(layout);
  if (hold !== null) return hold.time === record.hold.time ? record : null;
  const times = { limitMs: ETCD_START_MS, everyMs: POLL_MS };
  return (await pollUntil(clock, times, () => readEtcdAt(machine, address))) && record;
}

async function confirmedPlan(
  context: RecoveryHost,
  machine: Machine,
  moves: Moves,
  options: RecoverOptions,
): Promise<Plan> {
  const { terminal } = context;
  const { scope, name } = machine;
  const observe = async (): Promise<Situation> => {
    const [answers, exclusion, lockout] = await Promise.all([
      survey(machine, moves),
      findExclusion(machine),
      whyLockedOut(machine),
    ]);
    if (exclusion !== null) throw new Error(exclusion.message);
    // The running cluster would look like strangers at its addresses.
    if (lockout !== null) throw new Error(lockout);
    const situation = situationOf(scope, answers);
    const problems = recoveryProblems(situation, moves);
    if (problems.length > 0 && !options.dryRun) await releaseAbandoned(machine, situation);
    refuseProblems(terminal, problems);
    return situation;
  };
  const plan = await planFor(context, machine, await observe(), options);
  terminal.say(planText(plan));
  if (options.dryRun || options.force) return plan;
  await confirmName({ terminal, scope }, `Recover cluster ${scope} on ${name}?`);
  refuseChange(plan, await observe());
  await refuseSiteChange(machine, plan);
  return plan;
}

async function planFor(
  context: RecoveryHost,
  machine: Machine,
  situation: Situation,
  options: RecoverOptions,
): Promise<Plan> {
  const { layout, terminal } = context;
  const { data, name } = situation.own;
  if (typeof data === 'string') throw new Error(data);
  const values = situation.keys?.values ?? {};
  const { wal, settings, archive, otherSite } = await askOthers(context, machine, values, data);
  const plan = {
    ...situation,
    data,
    archive,
    verdict: verdictOf(situation, archive),
    otherSite,
    settings: otherSite?.kind === 'replaced' ? { ...settings, standbyCluster: true } : settings,
    commit: archive?.commit ?? (await lastLocalCommit(wal, data)),
  };
  const barred = `${name} cannot be promoted; remove its tag nofailover or failover_priority from ${layout.tenure}`;
  refuseProblems(terminal, [
    ...(staysOutOfRace(settings.tags) ? [barred] : []),
    ...evidenceRefusals(plan, options),
  ]);
  return plan;
}

/** Asks the other site and the archive what they have beyond `data`. @param values the cluster's keys */
async function askOthers(
  { layout, terminal }: RecoveryHost,
  machine: Machine,
  values: Readonly<Record<string, string>>,
  data: Data,
) {
  const { scope } = machine;
  const view = viewOf(scope, values);
  const dynamic = view.config.kind === 'valid' ? view.config.values : null;
  const config = withClusterBackup(daemonConfig(layout), dynamic);
  const { settings } = effectiveSettings(config, dynamic, { allMembersRunTenure: true });
  const wal = await openWal(config);
  let shownAt = clock.now();
  const show = (file: string): void => {
    if (clock.now() - shownAt < REPORT_MS) return;
    shownAt = clock.now();
    terminal.say(`      waiting: reading ${file} from the archive`);
  };
  const backupState = values[keysOf(NAMESPACE, scope).backup];
  const registry = registryOf(scope, values) ?? EMPTY_REGISTRY;
  const answer = settings.standbyCluster ? null : await askSite(machine, { registry });
  const replaced = answer !== null && isReplaced(answer);
  const request = { wal, config, dynamic, backupState, onFetch: show };
  const opened = replaced ? null : await openArchive(request);
  const archive = opened && (await inspectArchive(opened, data));
  const otherSite = answer ? siteVerdict(answer, data, archive?.end ?? null) : undefined;
  return { wal, settings, archive, otherSite };
}

/** Reads the evidence again, unless the promotion has been requested. @returns the record to go on with */
async function confirmedContinuation(
  context: RecoveryHost,
  machine: Machine,
  record: RecoveryRecord,
  options: RecoverOptions,
): Promise<RecoveryRecord> {
  const { terminal } = context;
  const { scope, name } = machine;
  terminal.say(`Continuing the recovery of ${new Date(record.notice.time).toISOString()}.`);
  if (record.isStandbyCluster || (await isPromotionRequested(machine, record))) return record;
  if (hasExpired(record, clock.wall().getTime()) && !options.dryRun && !options.force)
    await confirmName(
      { terminal, scope },
      `That was over an hour ago. Any commit that only the lost machines have is given up. Recover cluster ${scope} on ${name}?`,
    );
  const { data } = await ownReport(machine, []);
  if (typeof data === 'string')
    throw new Error(`${data}; repair that, or switch ${name} off and run this on another survivor`);
  const { archive, otherSite } = await askOthers(context, machine, record.values, data);
  const next = continuationOf(scope, record, { data, archive, otherSite }, options);
  refuseProblems(terminal, next.problems);
  if (next.change !== null) terminal.say(next.change);
  return next.record;
}

/** The request ends the candidate's drain. From then on, the daemon promotes it without this command. */
async function isPromotionRequested(machine: Machine, { done }: RecoveryRecord): Promise<boolean> {
  if (done !== PROMOTION_STEP) return done > PROMOTION_STEP;
  const { view } = await withCluster(machine.layout, (cluster) => cluster.read());
  return view.elected !== null || !isDrained(view, machine.name);
}

async function recordOf({ layout, name, scope }: Machine, plan: Plan): Promise<RecoveryRecord> {
  const notice = noticeOf(plan, clock.wall().getTime());
  const values = newKeys(plan, signNotice(notice, await readFile(layout.caKey, 'utf8')));
  const survivors = plan.survivors.map((one) => ({ name: one.name, address: one.address }));
  return {
    hold: { command: 'recover', by: name, time: notice.time, survivors },
    notice,
    recoveries: noticesIn(registryOf(scope, values) ?? EMPTY_REGISTRY),
    values,
    histories: plan.archive?.histories ?? {},
    commit: plan.commit,
    replaysArchive: Boolean(plan.archive?.commit),
    isStandbyCluster: plan.settings.standbyCluster,
    holdsAll: plan.verdict.holdsAll === 'yes',
    done: 0,
  };
}

function refuseChange(plan: Plan, now: Situation): void {
  const state = ({ survivors, keys }: Situation): string =>
    JSON.stringify([survivors.map(({ name }) => name), keys?.values]);
  if (state(plan) !== state(now))
    throw new Error('the cluster has changed since the plan; run this command again');
}

/** The other site may have returned, or been promoted, while the question was open. */
async function refuseSiteChange(machine: Machine, plan: Plan): Promise<void> {
  const { otherSite: before, data, archive } = plan;
  const answer = before && (await askSite(machine, plan));
  if (answer && siteVerdict(answer, data, archive?.end ?? null).kind !== before.kind)
    throw new Error(`the site ${before.name} has changed since the plan; run this command again`);
}

/** In the order of the names, so that the second of two commands fails at the first machine. Undone after a failure. */
async function holdSurvivors(
  { terminal }: RecoveryHost,
  machine: Machine,
  plan: Plan,
  hold: Hold,
): Promise<void> {
  try {
    const held: Answer[] = [];
    for (const { name, contact: address } of plan.survivors) {
      const isOwn = name === machine.name;
      if (isOwn) await holdOwnMachine(machine, hold);
      const answer = isOwn ? null : await askSurvivor(machine, address, HOLD, hold);
      if (answer?.known === false) throw new Error(answer.why);
      const report = answer?.value ?? (await ownReport(machine, hold.survivors));
      held[isOwn ? 'unshift' : 'push']({
        address,
        report,
        hasQuorum: false,
        isPrimary: false,
        failure: null,
      });
    }
    const vacant = plan.lost.filter((one) => !held.some(({ address }) => address === one.address));
    const lost = await Promise.all(vacant.map(({ address }) => askAddress(machine, address, [])));
    const now = situationOf(plan.scope, [...held, ...lost]);
    refuseProblems(terminal, recoveryProblems(now, []));
    refuseChange(plan, now);
  } catch (error) {
    await Promise.all(plan.survivors.map((one) => release(machine, one, hold.time)));
    throw error;
  }
}

/** A run that ended before its decision must not keep machines stopped that this run refuses to recover. */
async function releaseAbandoned(machine: Machine, { survivors }: Situation): Promise<void> {
  for (const one of survivors) {
    const { hold } = one;
    if (
      hold?.command !== 'recover' ||
      survivors.some(({ recoveredAt }) => recoveredAt >= hold.time)
    )
      continue;
    const isRunning = hold.by !== machine.name && survivors.some(({ name }) => name === hold.by);
    if (!isRunning) await release(machine, one, hold.time);
  }
}

/** Tries for a while, because tenure-machine restarts after a hold. */
async function release(machine: Machine, { name, contact }: Survivor, time: number): Promise<void> {
  if (name === machine.name) return await releaseHold(machine.layout, time);
  await pollUntil(
    clock,
    { limitMs: REPORT_MS, everyMs: POLL_MS },
    () => askSurvivor(machine, contact, RELEASE_HOLD, { time }),
    ({ known }) => known,
  );
}

async function report(
  { layout, terminal }: RecoveryHost,
  { notice }: RecoveryRecord,
): Promise<void> {
  await withCluster(layout, async (cluster) => {
    await ready.report(terminal, cluster);
    if (notice.lost.length === 0) return;
    terminal.say(
      "\nThe lost machines have the cluster's keys and passwords. Once they are replaced, run tenurectl rotate.",
    );
    const token = await issueToken(cluster, { uses: notice.lost.length, ttlMs: TOKEN_MS });
    terminal.say(joinAdvice(token));
  });
}
