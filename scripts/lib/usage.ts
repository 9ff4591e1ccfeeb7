/** A script's answer to a wrong command line. */
import { messageOf } from '../../src/base/errors.ts';

/** Prints the error and the usage, and exits with 2, if `read` throws. */
export function readOrExit<T>(read: () => T, usage: string): T {
  try {
    return read();
  } catch (error) {
    console.error(`${messageOf(error)}\n${usage}`);
    return process.exit(2);
  }
}
