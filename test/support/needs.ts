/** The way to skip a test or a suite, so that the summary of CI can give the reason. */
import type { TestOptions } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    skipReason?: string;
  }
}

/**
 * Options for `it` or `describe` that skip it unless `condition` holds.
 * @param what completes the sentence "It needs …"
 */
export function needs(condition: unknown, what: string, options: TestOptions = {}): TestOptions {
  if (condition) return options;
  return { ...options, skip: true, meta: { ...options.meta, skipReason: `needs ${what}` } };
}
