/**
 * npm run incidents: plants the catalogue's incidents on the tutorial's cluster, one after another, and judges the messages
 * that a webhook gets. Exit code 1 if any breaks a rule.
 */
import { messageOf } from '../../src/base/errors.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { DRIVER_OPTIONS } from '../chaos/preset.ts';
import { saveLogs } from '../lib/logs.ts';
import { flag, number, oneOf, parseOptions } from '../lib/options.ts';
import { CATALOGUE, type Incident } from './catalogue.ts';
import { firstWord, type Handler, serve } from './control.ts';
import { holdHandlers, REQUESTS } from './hold.ts';
import { Play, textOf } from './play.ts';
import { Scene } from './scene.ts';
import { controlUnits } from './shell.ts';

const NAMES = Object.keys(CATALOGUE);
const NAME = oneOf('NAME', NAMES, '');

const options = parseOptions(
  'npm run incidents --',
  process.argv.slice(2),
  {
    only: {
      value: 'NAME,…',
      help: 'the incidents, in this order (default: all)',
      read: (names) => names.split(',').map(NAME.read),
    },
    seconds: number('how long a fault stays after its first message (default 60)'),
    minutes: number('begin no incident after this time'),
    hold: flag('plant nothing, and keep the cluster for requests'),
    logs: DRIVER_OPTIONS.logs,
  },
  `Incidents: ${NAMES.join(', ')}`,
);

async function playAll(scene: Scene): Promise<number> {
  const { only = NAMES, seconds = 60, minutes = Number.POSITIVE_INFINITY } = options;
  const results: string[] = [];
  for (const name of only) {
    if (performance.now() > minutes * 60_000) {
      results.push(`NOT RUN ${name}`);
      continue;
    }
    console.log(`\n== ${name}, at ${new Date().toISOString()}`);
    const failures = await new Play(scene, console.log)
      .run(CATALOGUE[name] as Incident, seconds * 1000)
      .catch((error: unknown) => [messageOf(error)]);
    const verdict = `${failures.length > 0 ? 'FAILED' : 'passed'} ${name}`;
    results.push([verdict, ...failures].join('\n    '));
    console.log(results.at(-1));
  }
  console.log(['\n== Results', ...results].join('\n'));
  return results.every((one) => one.startsWith('passed')) ? 0 : 1;
}

await runScript(async (lab) => {
  let code = 1;
  lab.onClose(async () => {
    if (code !== 0) console.log(saveLogs(lab, options.logs, 'incidents'));
  });
  const ownDisks = (options.only ?? NAMES).some((name) => CATALOGUE[name]?.needsOwnDisks);
  const scene = await Scene.create(lab, ownDisks);
  const ended = Promise.withResolvers<void>();
  const systemctl: Handler = (rest) => {
    const [name, words] = firstWord(rest);
    const machine = scene.machine(name);
    if (machine === undefined) throw new Error(`there is no machine ${name}`);
    return controlUnits(machine, words.split(' '));
  };
  const requests = holdHandlers(scene, ended.resolve);
  const control = await serve(lab, new Map([['systemctl', systemctl], ...requests]));
  await scene.quiet();
  console.log(`The cluster has no findings after ${Math.round(performance.now() / 1000)} s.`);
  for (const message of scene.receiver.messages) console.log(textOf(message));
  console.log(`Run ${control} with one of these requests:\n${REQUESTS}`);
  const runs = options.hold ? [] : [playAll(scene)];
  code = await Promise.race([...runs, ended.promise.then(() => (options.hold ? 0 : 1))]);
  return code;
});
