/** Brings the haproxy.cfg of an earlier release up to date, and reloads HAProxy once. Open sessions stay. */
import { readFile, rm } from 'node:fs/promises';
import { writeAtomically } from '../../base/files.ts';
import { EditedRules, hasHoldRules, withHoldRules } from '../files/haproxy-migration.ts';
import { findProgram, output } from '../programs.ts';
import { reloadHaproxy } from '../restarts/haproxy.ts';
import { tellPgBouncer } from '../restarts/pgbouncer.ts';
import type { Machine } from '../settings.ts';
import type { Duty, DutyContext } from './duty.ts';
import { holdsConnections } from './haproxy-socket.ts';
import { processesOf } from './processes.ts';

export function haproxyRulesDuty(context: DutyContext): Duty {
  let last: { readonly text: string; readonly outcome: Promise<void> } | undefined;
  let done = false;
  return {
    name: "update HAProxy's rules",
    async follow(): Promise<void> {
      const { machine } = context.cluster();
      const { layout, witness } = machine;
      if (done || witness) return;
      const text = await readFile(layout.haproxy, 'utf8');
      const running = processesOf(layout, 'haproxy').length > 0;
      done = running ? await holdsConnections(layout) : hasHoldRules(text);
      if (done) return;
      // A failed reload is repeated only after an edit.
      if (last?.text !== text)
        last = { text, outcome: update(machine, text, running, context.log) };
      await last.outcome;
      done = hasHoldRules(await readFile(layout.haproxy, 'utf8'));
    },
  };
}

async function update(
  machine: Machine,
  before: string,
  running: boolean,
  log: (line: string) => void,
): Promise<void> {
  const file = machine.layout.haproxy;
  try {
    const text = withHoldRules(before);
    if (text !== before) await writeChecked(file, text);
  } catch (error) {
    if (!(error instanceof EditedRules)) throw error;
    return log(
      `HAProxy refuses new connections during a failover instead of holding them: ${file} cannot be updated, because ${error.message}; undo that edit`,
    );
  }
  if (!running) return;
  await reloadHaproxy(machine);
  await tellPgBouncer(machine, 'RECONNECT');
  log(`reloaded HAProxy with the rules in ${file} that hold new connections during a failover`);
}

async function writeChecked(file: string, text: string): Promise<void> {
  const trial = `${file}.trial`;
  await writeAtomically(trial, text, 0o600);
  await output(findProgram('haproxy') ?? 'haproxy', '-c', '-f', trial).finally(() => rm(trial));
  await writeAtomically(file, text, 0o600);
}
