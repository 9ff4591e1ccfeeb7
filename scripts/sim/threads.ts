/** The threads that schedules run in: each takes the next one of a range when it is done with the last. */
import { Worker } from 'node:worker_threads';
import type { Batch } from '../../test/sim/batch.ts';
import { add, newTotals, type Totals } from '../../test/sim/totals.ts';
import { Numbers } from './numbers.ts';
import type { Message, Share } from './worker.ts';

export class Threads {
  readonly #workers: readonly Worker[];

  constructor(count: number) {
    const url = new URL('./worker.ts', import.meta.url);
    this.#workers = Array.from({ length: count }, () => new Worker(url));
  }

  /** @throws whatever a thread ends with */
  async run(
    batch: Batch,
    range: { readonly first: number; readonly end: number },
    onProgress: (sofar: Totals) => void,
  ): Promise<Totals> {
    const numbers = Numbers.between(range.first, range.end);
    const share = { batch, numbers: numbers.shared };
    const sofar = new Map<Worker, Totals>();
    const sum = (): Totals => {
      const totals = newTotals();
      for (const share of sofar.values()) add(totals, share);
      return totals;
    };
    await Promise.all(
      this.#workers.map((worker) =>
        runShare(worker, share, (totals) => {
          sofar.set(worker, totals);
          onProgress(sum());
        }),
      ),
    );
    return sum();
  }

  async end(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.terminate()));
  }
}

function runShare(worker: Worker, share: Share, onTotals: (totals: Totals) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (end: () => void): void => {
      worker.off('message', hear).off('error', fail);
      end();
    };
    const hear = ({ totals, done }: Message): void => {
      onTotals(totals);
      if (done) settle(resolve);
    };
    const fail = (error: unknown): void => settle(() => reject(error));
    worker.on('message', hear).on('error', fail);
    worker.postMessage(share);
  });
}
