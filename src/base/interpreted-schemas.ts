/**
 * Must be imported before any schema is defined. Compiling zod's parsers would slow the start by more than
 * it saves, as the daemon uses each only a few times.
 */
import * as z from 'zod';

z.config({ jitless: true });
