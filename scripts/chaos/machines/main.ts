/**
 * npm run chaos -- --machines: an operator maintains the tutorial's cluster while faults happen to it.
 * Exit code 1 after any violation. A cluster that the operator cannot repair is one, and the run goes on with a new one.
 */
import { messageOf } from '../../../src/base/errors.ts';
import { startBusy } from '../busy.ts';
import {
  checkCluster,
  checkFailovers,
  checkNewestBackup,
  compareMembers,
  watchFailovers,
} from './checks.ts';
import { finish } from './operations.ts';
import { Operator } from './operator.ts';
import { options } from './options.ts';
import { Report } from './report.ts';
import { watchGrowth } from './sampler.ts';
import { Scene } from './scene.ts';
import { formatStep, type Step, stepsOf } from './schedule.ts';
import { createCluster } from './setup.ts';
import { takeStep } from './step.ts';

/**
 * The engine's machines share one scheduling group. With this nice value a busy process has a ninth of a group's weight,
 * as much as the daemon, PostgreSQL or etcd of one of the three members.
 */
const LIKE_A_SERVER = 10;
/** What `doctor` rightly finds on a busy host, and no remedy can mend. */
const OF_BUSY_HOST = ['etcd.slow', 'etcd.slow-disk'];

const report = new Report(options.logs);
const steps: Iterator<Step, undefined> = options.steps?.values() ?? stepsOf(options.seed);
const taken: string[] = [];
let end: number | undefined;
let isStopped = false;
let stopBusy = (): void => {};

const hasStepsLeft = (): boolean =>
  !isStopped && taken.length !== options.steps?.length && performance.now() < (end ?? 0);

async function operate(scene: Scene): Promise<void> {
  const operator = new Operator(scene);
  report.begin('set-up');
  await createCluster(scene, operator);
  await checkCluster(scene, operator);
  end ??= performance.now() + options.minutes * 60_000;
  const checkGrowth = watchGrowth(scene);
  const stopWatching = watchFailovers(scene);
  stopBusy = await startBusy(options.busy, {
    seed: options.seed,
    say: (text) => report.say(text),
    groupNice: LIKE_A_SERVER,
  });
  for (const id of options.busy ? OF_BUSY_HOST : []) scene.intended.add(id);
  // The step that is under way then ends at full speed.
  const timer = setTimeout(stopBusy, end - performance.now());
  try {
    while (hasStepsLeft()) {
      const step = steps.next().value ?? {};
      report.begin(`step ${taken.push(formatStep(step))}, ${formatStep(step)}`);
      await takeStep(scene, operator, step);
      await scene.saveJournals();
    }
    stopBusy();
    report.begin('final checks');
    await finish(scene, operator);
    await checkCluster(scene, operator);
    await compareMembers(scene, operator);
    await checkNewestBackup(scene, operator);
  } finally {
    clearTimeout(timer);
    stopWatching();
    checkGrowth();
  }
}

const stopped = new Promise<never>((_resolve, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.on(signal, () => {
      isStopped = true;
      reject(new Error(`stopped by ${signal}`));
    });
});

do {
  const scene = new Scene(report);
  const before = report.violations.length;
  await Promise.race([operate(scene), stopped]).catch((error) =>
    report.violation(messageOf(error)),
  );
  stopBusy();
  // A step that failed has not been checked.
  await checkFailovers(scene);
  const { acknowledged, announced } = scene.clients.ledger;
  report.say(`${acknowledged} rows acknowledged, of which plans gave up ${announced}`);
  report.say(scene.clients.lists.summary);
  if (report.violations.length > before && options.logs === undefined)
    for (const one of scene.machines.all) console.error(`--- ${one.name}\n${await one.journal()}`);
  await scene.close();
} while (hasStepsLeft());

const { violations } = report;
for (const violation of violations) console.log(`VIOLATION in ${violation}`);
if (violations.length > 0 && taken.length > 0)
  console.log(`To repeat: npm run chaos -- --machines --steps ${taken.join(',')}`);
console.log(report.failoverTotals);
console.log(
  `${taken.length} steps, ${violations.length} violations (machines${options.steps ? '' : `, seed ${options.seed}`})`,
);
process.exit(violations.length > 0 ? 1 : 0);
