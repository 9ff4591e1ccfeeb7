import { closeSync, openSync } from 'node:fs';

/** Also for child processes. Node has no dup2, but open() returns the lowest free descriptor. */
export function redirectStderr(path: string): void {
  closeSync(2);
  openSync(path, 'a');
}
