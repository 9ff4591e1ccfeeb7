/** Files that a script writes its results to. */
import { appendFileSync, closeSync, openSync } from 'node:fs';

/** Before the work, not after it. Ends the process (2) when the file cannot be written. */
export function mustBeWritable(option: string, file: string): void {
  try {
    closeSync(openSync(file, 'a'));
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    const user = process.getuid?.() ?? 'unknown';
    console.error(
      `${option}: ${why}; choose a file that user ${user} can write (when started as root, this script runs as an unprivileged user: use /tmp)`,
    );
    process.exit(2);
  }
}

/** Appends a result to `file` as one line of JSON, with the current time. */
export function appendResult(file: string, result: object): void {
  appendFileSync(file, `${JSON.stringify({ at: new Date().toISOString(), ...result })}\n`);
}
