import type * as z from 'zod';

/** The read-only type of what a schema parses. Schemas are functions, so that an idle daemon builds none. */
export type Parsed<Schema extends () => z.ZodType> = DeepReadonly<z.output<ReturnType<Schema>>>;

export type DeepReadonly<T> = unknown extends T
  ? T
  : { readonly [Key in keyof T]: DeepReadonly<T[Key]> };
