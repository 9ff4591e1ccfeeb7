/**
 * Imported before any schema is made. zod would write and compile a parser for each, which takes longer than the few
 * times that a daemon uses it, and a start is waited for.
 */
import * as z from 'zod';

z.config({ jitless: true });
