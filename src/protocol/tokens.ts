/** The API tokens, as `/api/db/tokens` lists them. */
import { z } from 'zod';

/** Each role includes those before it. */
export const TOKEN_ROLES = ['viewer', 'operator', 'admin'] as const;
export type TokenRole = (typeof TOKEN_ROLES)[number];

/** Safe in a URL path and in a log line. */
export const TOKEN_NAME = /^[A-Za-z0-9][\w.@-]{0,62}$/;
export const TOKEN_NAME_RULE =
  'a token name has up to 63 letters, digits and the characters . _ @ -, and starts with a letter or digit';

export const tokenSchema = () =>
  z.object({
    name: z.string().regex(TOKEN_NAME),
    role: z.enum(TOKEN_ROLES),
    createdAt: z.string(),
    createdBy: z.string(),
  });

export const tokenListSchema = () => z.object({ tokens: z.array(tokenSchema()) });

export const newTokenSchema = () =>
  tokenSchema().extend({ token: z.string().describe('The secret. It is never shown again.') });

export type TokenInfo = z.infer<ReturnType<typeof tokenSchema>>;
