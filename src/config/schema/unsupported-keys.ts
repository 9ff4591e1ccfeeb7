/** Schema metadata for Patroni keys that Tenure warns about, refuses or ignores. */
import * as z from 'zod';

/**
 * Stored as the schema's metadata, so that it also appears in the JSON Schema. An `unsupported` key is ignored with a
 * warning. A `refused` key keeps the daemon from starting.
 */
export interface Marks {
  readonly description?: string;
  readonly allowed?: string;
  readonly unsupported?: string;
  readonly refused?: string;
  /** The key is ignored without a warning. */
  readonly noEffect?: boolean;
  /** The map accepts unlisted keys, as `tags` does. */
  readonly open?: boolean;
}

/** A key that this version keeps and does not act on. `what` ends the sentence "X is ignored: …". */
export function unsupported(what: string) {
  return z
    .unknown()
    .optional()
    .meta({ description: 'Ignored with a warning.', unsupported: what, deprecated: true });
}

/** A key with which the daemon does not start, because ignoring it could cost data or split the cluster. */
export function refused(why: string) {
  return z
    .unknown()
    .optional()
    .meta({ description: 'Refused.', refused: why, enum: [null, false, '', 'off', 'no', [], {}] });
}

/** A key that Tenure has no need for, and ignores without a warning. */
export function withoutEffect(why: string) {
  return z
    .unknown()
    .optional()
    .meta({ description: `No effect: ${why}.`, noEffect: true });
}
