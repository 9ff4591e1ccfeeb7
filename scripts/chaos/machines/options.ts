/** The command line of `npm run chaos -- --machines`. Run by itself, this file only checks it, before any image is built. */
import { accessSync, constants, mkdirSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { numberIn } from '../../bench/options.ts';
import { readOrExit } from '../../lib/usage.ts';
import { FAULTS, OPERATIONS, PLANTS, parseStep, type Step } from './schedule.ts';

const USAGE = `usage: npm run chaos -- --machines [OPTIONS]
  --minutes M     begin no step after this time (default 30)
  --seed S        seed of the steps, a whole number (default 1)
  --steps A,B,…   take these steps instead, as a failed run prints them
  --logs FOLDER   save the commands, their output and the machines' journals there

A step is OPERATION[:ROLE], FAULT[:ROLE][@START][/LENGTH], or both with a + between them.
  OPERATION  ${OPERATIONS.join(', ')},
             ${PLANTS.join(', ')}
  FAULT      ${FAULTS.join(', ')}
  ROLE       primary (default) or standby
  START      seconds into the operation (default 0), clone, or off (the drained machine)
  LENGTH     seconds, or lasting (default): until it is notified`;

interface Options {
  readonly minutes: number;
  readonly seed: number;
  readonly steps: readonly Step[] | undefined;
  readonly logs: string | undefined;
}

function read(): Options {
  const text = { type: 'string' } as const;
  const flag = { type: 'boolean' } as const;
  const { values } = parseArgs({
    options: { minutes: text, seed: text, steps: text, logs: text, machines: flag, help: flag },
  });
  if (values.help) {
    console.log(USAGE);
    process.exit(0);
  }
  if (values.logs !== undefined) {
    mkdirSync(values.logs, { recursive: true });
    accessSync(values.logs, constants.W_OK);
  }
  return {
    minutes: numberIn('minutes', values.minutes, 30),
    seed: numberIn('seed', values.seed, 1),
    steps: values.steps?.split(',').map(parseStep),
    logs: values.logs,
  };
}

export const options: Options = readOrExit(read, USAGE);
