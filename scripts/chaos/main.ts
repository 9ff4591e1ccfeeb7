/**
 * npm run chaos: a cluster of three nodes and three etcd members under random faults of processes,
 * network, disks and clocks, with clients that write all the time. At the end the first base backup is
 * restored from the WAL archive and compared with the leader. Exit code 1 when a guarantee was broken,
 * and 75 when the cluster only recovered late.
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { WalArchive } from '../../test/support/lab/archive.ts';
import type { Lab } from '../../test/support/lab/index.ts';
import { hasNamespaces, Network } from '../../test/support/lab/network.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { appendResult, mustBeWritable } from '../lib/output.ts';
import { showDaemonLogs } from './logs.ts';
import { isSynchronous, MODES, type Mode } from './modes.ts';
import { checkRestore } from './restore.ts';
import { type Played, play } from './round.ts';
import { Scene } from './scene.ts';
import { kindsFor, plan } from './schedule.ts';
import { exitCode } from './verdict.ts';

const HELP = `usage: npm run chaos -- [OPTIONS]
  --minutes M     stop injecting faults after this time (default 5)
  --seed S        seed of the fault schedule, a whole number (default 1)
  --mode MODE     ${MODES.join(', ')} (default ${MODES[0]})
  --faults N      inject at most N faults
  --out FILE      append the result of each fault to FILE as a line of JSON
  --logs FOLDER   after a violation, copy the daemons' logs there
  --machines      operate the tutorial's cluster instead; see --machines --help`;

function fail(message: string): never {
  console.error(`${message}\n${HELP}`);
  process.exit(2);
}

function parsed() {
  try {
    return parseArgs({
      options: {
        minutes: { type: 'string', default: '5' },
        seed: { type: 'string', default: '1' },
        mode: { type: 'string', default: MODES[0] },
        faults: { type: 'string' },
        out: { type: 'string' },
        logs: { type: 'string' },
        summary: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
      allowPositionals: true,
    });
  } catch (error) {
    return fail((error as Error).message);
  }
}

const { values } = parsed();
if (values.help) {
  console.log(HELP);
  process.exit(0);
}
if (values.summary) {
  console.error('--summary has no effect: each run reports its own totals');
  process.exit(0);
}

const number = (name: 'minutes' | 'seed' | 'faults', fallback: number): number => {
  const text = values[name];
  if (text === undefined) return fallback;
  const value = Number(text);
  return value > 0 && (name === 'minutes' || Number.isSafeInteger(value))
    ? value
    : fail(`--${name}: found "${text}"; allowed: a number greater than 0`);
};
const minutes = number('minutes', 5);
const seed = number('seed', 1);
const faults = number('faults', Number.POSITIVE_INFINITY);
const mode: Mode =
  MODES.find((one) => one === values.mode) ??
  fail(`--mode: found "${values.mode}"; allowed: ${MODES.join(', ')}`);
const { out } = values;
const namespaces = hasNamespaces();

async function chaos(lab: Lab, stopped: AbortSignal): Promise<number> {
  const kinds = kindsFor(namespaces ? 'namespaces' : 'loopback');
  const network = namespaces ? await Network.create(Scene.members()) : null;
  const archive = new WalArchive(lab);
  const scene = await Scene.start(lab, mode, network, archive);
  console.log(
    `${mode}, seed ${seed}; ${namespaces ? 'one network namespace per member' : 'on the loopback interface'}`,
  );
  const end = performance.now() + minutes * 60_000;
  const played: Played[] = [];
  while (performance.now() < end && played.length < faults && !stopped.aborted) {
    const fault = plan(seed, played.length, kinds);
    const result = await play(scene, fault);
    played.push(result);
    if (out !== undefined) appendResult(out, { seed, ...result });
    tell(result);
    if (result.violations.length > 0) showLogs(scene, result);
    if (result.healedMs === null) break;
  }
  const violations = played.flatMap((one) => one.violations);
  let restored = true;
  if (!stopped.aborted && played.at(-1)?.healedMs !== null) {
    await checkRestore(scene, archive).then(console.log, (error: Error) => {
      restored = false;
      violations.push(error.message);
      showLogs(scene, { violations: [error.message], number: played.length });
    });
  }
  const sum = (field: 'acknowledged' | 'lost'): number =>
    played.reduce((total, one) => total + one[field], 0);
  const outageMs = Math.max(0, ...played.map((one) => one.outageMs));
  console.log(
    `${sum('acknowledged')} writes acknowledged, ${sum('lost')} lost; longest outage ${outageMs} ms`,
  );
  if (isSynchronous(mode)) console.log(scene.lists.summary);
  console.log(`${played.length} faults, ${violations.length} violations (${mode}, seed ${seed})`);
  return exitCode(played, restored);
}

function tell(one: Played): void {
  const healed = one.healedMs === null ? 'not recovered' : `recovered in ${one.healedMs} ms`;
  const lost =
    one.lost === 0 ? '' : `, ${one.lost} lost (${one.lostBytes} bytes, ${one.lostMs} ms)`;
  const excused =
    one.excused === 0 ? '' : `, ${one.excused} by a second node just after it was unfrozen`;
  console.log(
    `${one.number} ${one.kind}, ${one.on}, ${one.durationMs} ms: outage ${one.outageMs} ms, ${healed}, ${one.acknowledged} acknowledged${lost}${excused}`,
  );
}

function showLogs(
  scene: Scene,
  { violations, number: which }: Pick<Played, 'violations' | 'number'>,
): void {
  for (const violation of violations) {
    console.error(`VIOLATION (${mode}, seed ${seed}, fault ${which}): ${violation}`);
  }
  showDaemonLogs(scene.cluster, values.logs && join(values.logs, `${mode}-${seed}-${which}`));
}

if (out !== undefined) mustBeWritable('--out', out);
await runScript(chaos);
