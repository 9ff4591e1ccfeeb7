/**
 * The driver of `npm run chaos`, `drill`, `takeovers`, `sick`, `overload` and `false-alarms`: it starts a preset's cluster with clients that write
 * all the time, and plays the preset's faults. Exit code 1 when a guarantee was broken, and 75 when the cluster only
 * recovered late or without the expected takeover.
 */
import { messageOf } from '../../src/base/errors.ts';
import type { Lab } from '../../test/support/lab/index.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { saveLogs } from '../lib/logs.ts';
import { oneOf } from '../lib/options.ts';
import { appendResult, mustBeWritable } from '../lib/output.ts';
import { readOrExit } from '../lib/usage.ts';
import { startBusy } from './busy.ts';
import { checkEnd } from './final-checks.ts';
import { showDaemonLogs } from './logs.ts';
import { chaos } from './presets/chaos.ts';
import { drill } from './presets/drill.ts';
import { falseAlarms } from './presets/false-alarms.ts';
import { overload } from './presets/overload.ts';
import { sick } from './presets/sick.ts';
import { takeovers } from './presets/takeovers.ts';
import { roundLine, totals } from './report.ts';
import { play, type Round } from './round.ts';
import { Scene } from './scene.ts';
import { exitCode } from './verdict.ts';

const PRESETS = { chaos, drill, takeovers, sick, overload, 'false-alarms': falseAlarms };
const NAMES = Object.keys(PRESETS) as (keyof typeof PRESETS)[];

const args = process.argv.slice(2);
const given = args[0]?.startsWith('--preset=') ? args.shift()?.split('=')[1] : undefined;
const name = readOrExit(
  () => oneOf('NAME', NAMES, '').read(given ?? 'chaos'),
  'usage: main.ts [--preset=NAME] [OPTIONS]',
);
const preset = PRESETS[name](args);
const { out, logs, busy, seed = 1, json } = preset.options;
/** With --json, standard output is for the results alone. */
const say = json ? console.error : console.log;

async function drive(lab: Lab, stopped: AbortSignal): Promise<number> {
  say(`${preset.title}: starting the cluster …`);
  const scene = await Scene.start(lab, preset.setup).catch((error: unknown) => {
    if (!stopped.aborted) console.error(saveLogs(lab, logs, `${preset.label}-start`));
    throw error;
  });
  say(`up after ${process.uptime().toFixed(1)} s, ${scene.placement}`);
  const rounds: Round[] = [];
  const fail = (violations: readonly string[], number: number): void => {
    for (const violation of violations)
      console.error(`VIOLATION (${preset.title}, round ${number}): ${violation}`);
    showDaemonLogs(scene.cluster, undefined);
    console.error(saveLogs(lab, logs, `${preset.label}-${number}`));
  };
  let completed = true;
  try {
    await preset.prepare?.(scene);
    const stopBusy = await startBusy(busy, { seed, say });
    for await (const one of preset.cases(scene, rounds)) {
      const round = await play(scene, one, rounds.length);
      rounds.push(round);
      if (out !== undefined) appendResult(out, { seed, ...round, ...preset.fields?.(rounds) });
      say(roundLine(round));
      if (round.violations.length > 0) fail(round.violations, round.number);
      if (round.healedMs === null) break;
    }
    stopBusy();
    if (rounds.at(-1)?.healedMs !== null) await checkEnd(scene, say);
  } catch (error) {
    if (stopped.aborted) return 1;
    completed = false;
    fail([messageOf(error)], rounds.length);
  }
  for (const line of preset.summary?.(rounds) ?? []) console.log(line);
  for (const line of totals(scene, rounds, completed)) say(line);
  return exitCode(rounds, completed);
}

if (out !== undefined) mustBeWritable('--out', out);
await runScript(drive);
