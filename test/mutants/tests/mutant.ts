import type { Edit } from '../patch.ts';

/** A change that brings a known bug back, and the test that must then fail. */
export interface Mutant extends Edit {
  /** Number of the bug in the field's list, or of the invariant. */
  readonly id: string;
  readonly fault: string;
  readonly rule: string;
  readonly test: string;
  /** Part of the test's name. */
  readonly name: string;
  /** Needs real servers and an unprivileged user. */
  readonly real?: true;
}
