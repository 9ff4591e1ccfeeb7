/** Decides what a step of the pools can do with what it has observed. Pure. */
import type { PoolSettings } from '../../config/schema/pools.ts';
import type { Known } from '../../core/model/known.ts';
import type { Catalog } from './catalog.ts';
import type { PoolerUsage } from './usage.ts';

export interface PoolsObservation {
  /** Undefined: `tenure.pools` has no key. */
  readonly settings: PoolSettings | undefined;
  /** The files of `tenure.pools` exist, or are needed. */
  readonly hasFiles: boolean;
  /** Null: PgBouncer does not run. */
  readonly usage: Known<PoolerUsage | null>;
  readonly catalog: Known<Catalog>;
  /** From the primary's latest answer, in this step or an earlier one. Null: it has never answered. */
  readonly lastCatalog: Catalog | null;
}

export type PoolsStep =
  | { readonly kind: 'fail'; readonly why: string }
  /** The pools are the operator's, and only get their upkeep. */
  | { readonly kind: 'leave' }
  /** The entries stay without limits, because PgBouncer would disconnect their clients. */
  | { readonly kind: 'list'; readonly catalog: Catalog }
  | { readonly kind: 'divide'; readonly catalog: Catalog; readonly settings: PoolSettings };

/**
 * If PgBouncer does not run, duty.ts reports that. Its files are still written, because they may be the cause, as after a
 * downgrade. While there is no primary, the catalog from its last answer is used.
 */
export function nextPoolsStep(observation: PoolsObservation): PoolsStep {
  const { settings, hasFiles, usage, catalog, lastCatalog } = observation;
  if (!hasFiles) return { kind: 'leave' };
  if (!usage.known) return { kind: 'fail', why: usage.why };
  if (lastCatalog === null)
    return { kind: 'fail', why: catalog.known ? 'the primary has not answered' : catalog.why };
  return settings === undefined
    ? { kind: 'list', catalog: lastCatalog }
    : { kind: 'divide', catalog: lastCatalog, settings };
}
