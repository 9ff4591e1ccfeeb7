/** A member's part of `tenurectl report`, as the daemon and tenure-machine send it. */
import * as z from 'zod';

export const reportRequestSchema = z.object({
  queryText: z.boolean('queryText must be true or false').default(false),
});

/** `gzip` is compressed JSON in Base64, with `scope`, `name`, `files` and `missing`. */
export const packedPartSchema = () => z.object({ gzip: z.string() });
