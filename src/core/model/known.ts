/** The daemon did not wait for an answer, so the missing fact says nothing about the server or the connection. */
export type Inconclusive =
  /** This HA cycle did not need the fact. */
  | 'not-queried'
  /** The query was abandoned for a newer event. */
  | 'abandoned'
  /** The daemon is still logging in to the server. */
  | 'login-pending';

/** A fact that may be missing. Unknown is never read as absent, empty or zero (rule S4). */
export type Known<T> =
  | { readonly known: true; readonly value: T }
  /** `why` is display text. `code` is set for `Observation.upstream`, where rules depend on it. */
  | { readonly known: false; readonly why: string; readonly code?: Inconclusive };

export function isInconclusive(fact: Known<unknown>): boolean {
  return !fact.known && fact.code !== undefined;
}
