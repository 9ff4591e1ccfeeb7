/** What the targets on containers share. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Machines } from '../../../test/e2e/containers/machines.ts';
import { RESUME_MS, timeOutage, withWriter } from '../outage.ts';
import type { Run } from '../rounds.ts';
import type { Outcome } from '../rows.ts';

const JOURNAL = "sudo journalctl --no-pager -o short-precise -u 'tenure*' -u patroni";

/** Removes the machines after `work`. Before that, it prints their logs if it failed, and saves them for --logs. */
export function usingMachines<T>(run: Run, machines: Machines, work: () => Promise<T>): Promise<T> {
  const { logs } = run.options;
  if (logs !== undefined) mkdirSync(logs, { recursive: true });
  const cleanUp = async (): Promise<void> => {
    for (const one of logs === undefined ? [] : machines.all)
      writeFileSync(join(String(logs), `${one.name}.log`), (await one.type(JOURNAL)).output);
    await machines.remove();
  };
  return run.using(cleanUp, () =>
    work().catch(async (error: unknown) => {
      for (const one of machines.all) console.error(`--- ${one.name}\n${await one.journal()}`);
      throw error;
    }),
  );
}

/**
 * The figure `power-loss`, under one light writer.
 * @param rowsBefore about ten seconds of writing, in which the daemons finish their first cycles
 */
export function powerLoss(
  login: Parameters<typeof withWriter>[0],
  inject: () => Promise<unknown>,
  rowsBefore = 1500,
): Promise<Outcome> {
  return withWriter(login, async (writer) => {
    await writer.acknowledges(rowsBefore, RESUME_MS);
    return { 'power-loss': (await timeOutage(writer, { inject, rowsAfter: 200 })).seconds };
  });
}
