/** Who a caller of the REST API is, as `GET /api/db/session` reports it. */
import { z } from 'zod';
import { TOKEN_ROLES } from './tokens.ts';

/** tenurectl sends the URL-encoded name of its system user. It is recorded, and grants nothing. */
export const CTL_USER_HEADER = 'tenure-ctl-user';

export const identitySchema = () =>
  z.object({
    via: z.enum(['password', 'token', 'certificate', 'none']),
    name: z.string().nullable().describe("The user, the token, or the certificate's common name."),
    role: z.enum(TOKEN_ROLES),
    acceptsLogin: z.boolean().describe('The API has a password or tokens.'),
    readOnly: z
      .string()
      .nullable()
      .describe('Why writes are refused whatever the role. Null: the role decides.'),
    actions: z.array(z.string()).describe("The dashboard's actions that the caller may use."),
  });

export type Identity = z.infer<ReturnType<typeof identitySchema>>;

export const STORED_USER = 'tenure-member';

/** The login of a cluster whose members' files have no password. The members keep a random one in etcd. */
export function storedRestLogin(
  password: string | undefined,
): { readonly username: string; readonly password: string } | null {
  return password ? { username: STORED_USER, password } : null;
}
