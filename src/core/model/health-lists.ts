/** The two lists in etcd against which the cluster's health is judged. */

/** A member and its last known addresses. */
export interface ExpectedMember {
  readonly name: string;
  readonly host: string | null;
  readonly port: number | null;
  readonly apiUrl: string | null;
}

export interface ExpectedMembers {
  /** In the order in which they were first seen. */
  readonly members: readonly ExpectedMember[];
  /** The members that an operator has removed from this list, until they return. */
  readonly removed: readonly string[];
}

/** An absent `member` or `subject` matches any. */
export interface Silence {
  readonly id: string;
  readonly member?: string | undefined;
  readonly subject?: string | undefined;
  readonly reason: string;
  /** ISO 8601. */
  readonly until: string;
}

/** By the name of the key below `tenure/`. */
export interface HealthLists {
  readonly expected: ExpectedMembers;
  readonly silences: { readonly silences: readonly Silence[] };
}

/** Containers may come back under a new name each time. */
export const MAX_ABSENT_MEMBERS = 32;
/** Every HA cycle reads the key. */
export const MAX_SILENCES = 100;
export const MAX_SILENCE_TEXT = 200;
