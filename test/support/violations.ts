/** Fails a test whose safety violation was swallowed by `expect.poll` or a `catch`, or replaced by a later error. */
import { afterAll, afterEach } from 'vitest';
import { takeViolations } from './lab/failures.ts';

function rethrow(reported: readonly { readonly message: string }[] = []): void {
  const hidden = takeViolations().find(
    ({ message }) => !reported.some((error) => error.message === message),
  );
  if (hidden !== undefined) throw hidden;
}

afterEach(({ task }) => rethrow(task.result?.errors));
afterAll(() => rethrow());
