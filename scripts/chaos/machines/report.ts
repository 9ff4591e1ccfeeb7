/** What a run prints and saves. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { type Judged, totalsOf } from './failovers.ts';
import type { Sample } from './growth.ts';

const stamped = (text: string): string => `${new Date().toISOString().slice(11, 19)} ${text}`;

export class Report {
  readonly violations: string[] = [];
  readonly #failovers: Judged[] = [];
  readonly #folder: string | undefined;
  #stage = '';

  constructor(folder: string | undefined) {
    this.#folder = folder;
  }

  begin(stage: string): void {
    this.#stage = stage;
    this.say(`== ${stage}`);
  }

  say(text: string): void {
    console.log(stamped(text));
    this.detail(text);
  }

  detail(text: string): void {
    this.#append('transcript', stamped(text));
  }

  violation(text: string): void {
    this.violations.push(`${this.#stage}: ${text}`);
    this.say(`VIOLATION: ${text}`);
  }

  failover(judged: Judged): void {
    this.#failovers.push(judged);
    const { record, explanation } = judged;
    const text = `${record.to} replaced ${record.from} at ${record.at} (${record.cause})`;
    if (explanation === undefined) this.violation(`without a fault, ${text}`);
    else this.say(`after ${explanation}, ${text}`);
  }

  get failoverTotals(): string {
    return totalsOf(this.#failovers);
  }

  /** Appends what the machine has logged since the last call. */
  async saveJournal(machine: Machine): Promise<void> {
    if (this.#folder === undefined) return;
    const { output } = await machine.type(
      "sudo journalctl --no-pager -q -o short-precise --cursor-file /root/cursor -u 'tenure*'",
    );
    this.#append(machine.name, output);
  }

  saveSamples(samples: readonly Sample[]): void {
    for (const { process, value, unit } of samples)
      this.#append('samples', stamped(`${process}: ${value} ${unit}`));
  }

  #append(name: string, text: string): void {
    if (this.#folder !== undefined) appendFileSync(join(this.#folder, `${name}.log`), `${text}\n`);
  }
}
