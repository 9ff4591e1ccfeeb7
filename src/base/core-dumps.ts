/**
 * Keeps the daemon's memory, which holds passwords, out of core files. Node.js cannot make a process
 * undumpable, but a process can choose what the kernel writes to its core file.
 */
import { readFileSync, writeFileSync } from 'node:fs';

/** Selects the kinds of memory that go into a core file (core(5)). Child processes inherit it. */
const filterOf = (process: string): string => `/proc/${process}/coredump_filter`;

let inherited: string | null = null;

/** Excludes all memory from core files of this process. Best effort. */
export function hideMemory(): void {
  try {
    const before = readFileSync(filterOf('self'), 'utf8').trim();
    writeFileSync(filterOf('self'), '0x0');
    inherited ??= `0x${before}`;
  } catch {
    // The kernel lacks the filter, so the operator has to disable core files.
  }
}

/** Restores the original filter for a child, so that PostgreSQL's core files stay useful for debugging. */
export function showMemoryOf(pid: number): void {
  if (inherited === null) return;
  try {
    writeFileSync(filterOf(String(pid)), inherited);
  } catch {
    // The process has already exited.
  }
}
