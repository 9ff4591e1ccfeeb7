/** What a member's PostgreSQL has refused its daemon. */
import * as z from 'zod';
import { BROKEN_PARTS } from '../core/model/broken-logins.ts';
import type { Parsed } from './parsed.ts';

/** A new login of the daemon to its own server. */
export const failedLogin = () =>
  z.object({
    user: z.string(),
    /** Null: the server sent no error. */
    sqlState: z.string().nullable(),
    error: z.string(),
    /** The error is an internal or I/O error, and no refusal. */
    damaged: z.boolean().optional(),
    /** That damage keeps every client out. */
    broken: z.enum(BROKEN_PARTS).optional(),
  });

export const refusedCheck = () =>
  z.object({
    /** What was to be checked. */
    what: z.string(),
    sqlState: z.string(),
    error: z.string(),
    /** It is an internal or I/O error. */
    damaged: z.boolean().optional(),
  });

export type FailedLogin = Parsed<typeof failedLogin>;
export type RefusedCheck = Parsed<typeof refusedCheck>;
