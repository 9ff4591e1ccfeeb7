/** What a process has used, from /proc. */
import { readFileSync } from 'node:fs';

/** USER_HZ, which is fixed on Linux. */
const TICKS_PER_SECOND = 100;

export const sum = (values: Iterable<number>): number => [...values].reduce((a, b) => a + b, 0);

/** Empty once the process has exited. */
export function procFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return '';
  }
}

export interface Usage {
  /** Of the process and of its ended children. */
  readonly cpuSeconds: number;
  readonly childCpuSeconds: number;
  /** Page faults of ended children. The number grows with each child that ends. */
  readonly childFaults: number;
}

/** @throws the process is gone */
export const usage = (pid: number): Usage => parseStat(readFileSync(`/proc/${pid}/stat`, 'latin1'));

export function parseStat(text: string): Usage {
  // The second field, (command), may hold blanks and parentheses; the third follows the last ")".
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const total = (...numbers: number[]): number =>
    sum(numbers.map((number) => Number(fields[number - 3] ?? 0)));
  return {
    cpuSeconds: total(14, 15, 16, 17) / TICKS_PER_SECOND,
    childCpuSeconds: total(16, 17) / TICKS_PER_SECOND,
    childFaults: total(11, 13),
  };
}

/** In MB of 1024² bytes. */
export interface Memory {
  readonly rss: number;
  readonly pss: number;
}

export function memory(pid: number): Memory {
  return parseMemory(readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1'));
}

export function parseMemory(text: string): Memory {
  const megabytes = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(text)?.[1]) / 1024;
  return { rss: megabytes('Rss'), pss: megabytes('Pss') };
}

/** Counts the children of a process that end, until the returned function is called. Those within 20 ms count once. */
export function countChildren(pid: number): () => number {
  let faults = usage(pid).childFaults;
  let ended = 0;
  const look = (): void => {
    const { childFaults } = parseStat(procFile(pid, 'stat'));
    if (childFaults > faults) ended += 1;
    faults = childFaults;
  };
  const timer = setInterval(look, 20);
  return () => {
    clearInterval(timer);
    look();
    return ended;
  };
}
