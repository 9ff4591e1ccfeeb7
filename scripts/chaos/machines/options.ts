/** The command line of `npm run chaos -- --machines`. Run by itself, this file only checks it, before any image is built. */
import { accessSync, constants, mkdirSync } from 'node:fs';
import { flag, number, parseOptions, text, wholeNumber } from '../../lib/options.ts';
import { DRIVER_OPTIONS } from '../preset.ts';
import { FAULTS, OPERATIONS, PLANTS, parseStep } from './schedule.ts';

const NOTES = `
A step is OPERATION[:ROLE], FAULT[:ROLE][@START][/LENGTH], or both with a + between them.
  OPERATION  ${OPERATIONS.join(', ')},
             ${PLANTS.join(', ')}
  FAULT      ${FAULTS.join(', ')}
  ROLE       primary (default) or standby
  START      seconds into the operation (default 0), clone, or off (the drained machine)
  LENGTH     seconds, or lasting (default): until it is notified`;

function writable(folder: string): string {
  mkdirSync(folder, { recursive: true });
  accessSync(folder, constants.W_OK);
  return folder;
}

const OPTIONS = {
  machines: flag("operate the tutorial's cluster"),
  minutes: number('after this time, begin no step and end the busy processes (default 30)'),
  seed: wholeNumber('seed of the steps (default 1)'),
  steps: {
    ...text('A,B,…', 'take these steps instead, as a failed run prints them'),
    read: (steps: string) => steps.split(',').map(parseStep),
  },
  busy: DRIVER_OPTIONS.busy,
  logs: {
    ...text('FOLDER', "save the commands, their output and the machines' journals there"),
    read: writable,
  },
};

export const options = {
  minutes: 30,
  seed: 1,
  ...parseOptions('npm run chaos -- --machines', process.argv.slice(2), OPTIONS, NOTES),
};
