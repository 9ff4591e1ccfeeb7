/** The two kinds of failure that CI tells apart from all others. See test/support/retries.ts. */

export type ViolationKind = 'lost commit' | 'two writers' | 'bad restore' | 'no recovery';

const raised: SafetyViolation[] = [];

/** Tenure broke a guarantee. CI never retries this, and it fails its test even if something catches it. */
export class SafetyViolation extends Error {
  override readonly name = 'SafetyViolation';
  readonly kind: ViolationKind;

  constructor(kind: ViolationKind, message: string, options?: ErrorOptions) {
    super(`${kind}: ${message}`, options);
    this.kind = kind;
    raised.push(this);
  }
}

/** Returns and forgets the violations since the last call. A test that provokes one on purpose calls this. */
export function takeViolations(): readonly SafetyViolation[] {
  return raised.splice(0);
}

/** Runs a check or a wait, and reports any failure of it as a violation. */
export async function guarantee<T>(kind: ViolationKind, check: () => T | Promise<T>): Promise<T> {
  try {
    return await check();
  } catch (cause) {
    if (cause instanceof SafetyViolation) throw cause;
    throw new SafetyViolation(kind, messageOf(cause), { cause });
  }
}

/** The lab could not provide something that runs none of Tenure's code, such as etcd. CI may retry this. */
export class FixtureFailure extends Error {
  override readonly name = 'FixtureFailure';
}

/** A fault run exits with this (EX_TEMPFAIL) if it failed but broke no guarantee. CI retries no other code. */
export const HARMLESS_EXIT_CODE = 75;

/** Waits for the first start of a third-party server. */
export async function fixture<T>(started: Promise<T>): Promise<T> {
  try {
    return await started;
  } catch (cause) {
    throw new FixtureFailure(messageOf(cause), { cause });
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
