/** The routes that create, list and revoke API tokens. */
import { z } from 'zod';
import {
  newTokenSchema,
  TOKEN_NAME,
  TOKEN_NAME_RULE,
  TOKEN_ROLES,
  tokenListSchema,
} from '../protocol/tokens.ts';
import { decodeTokens, encodeTokens, generateToken, type StoredToken } from './http/tokens.ts';
import { type Reply, reply } from './operator.ts';
import { type Route, type WriteContext, withSchema } from './route.ts';

/** Every HA cycle reads the key. */
const MOST_TOKENS = 200;
/** Attempts when other requests change the key at the same time. */
const ATTEMPTS = 5;

const NO_LOGIN =
  'set restapi.authentication on every member first: it is the login of the members, and remains when tokens are lost';

const NewToken = z.strictObject({
  name: z.string(TOKEN_NAME_RULE).regex(TOKEN_NAME, TOKEN_NAME_RULE),
  role: z.enum(TOKEN_ROLES, 'role must be viewer, operator or admin'),
});

export const TOKEN_ROUTES: readonly Route[] = [
  {
    kind: 'read',
    path: '/api/db/tokens',
    summary: 'List the tokens that this member accepts',
    handle: ({ operator }) =>
      reply(200, {
        tokens: (operator?.access().tokens ?? []).map(({ name, role, createdAt, createdBy }) => ({
          name,
          role,
          createdAt,
          createdBy,
        })),
      }),
    responses: { 200: ['The tokens, without their secrets.', tokenListSchema] },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/api/db/tokens',
    summary: 'Create a token',
    handle: withSchema(NewToken, create),
    responses: {
      201: ['The token.', newTokenSchema],
      400: 'The name or the role is invalid.',
      409: 'The name is in use, there are too many tokens, or restapi.authentication is not set.',
    },
  },
  {
    kind: 'write',
    method: 'DELETE',
    path: '/api/db/tokens/:name',
    summary: 'Revoke a token',
    handle: revoke,
    responses: {
      200: [
        'Revoked.',
        () => z.object({ own: z.boolean().describe('The request itself used this token.') }),
      ],
      404: 'There is no such token.',
      409: 'The tokens changed concurrently.',
    },
  },
];

async function create(
  context: WriteContext,
  { name, role }: z.output<typeof NewToken>,
): Promise<Reply> {
  const { login, clock } = context;
  if (login === null) return reply(409, NO_LOGIN);
  const { secret, sha256 } = generateToken();
  const info = { name, role, createdAt: clock.wall().toISOString(), createdBy: login.user };
  const refusal = await change(context, (tokens) => {
    if (tokens.some((token) => token.name === name))
      return reply(409, `token "${name}" already exists; revoke it or choose another name`);
    if (tokens.length >= MOST_TOKENS)
      return reply(409, `a cluster can have at most ${MOST_TOKENS} tokens; revoke one`);
    return [...tokens, { ...info, sha256 }];
  });
  return (
    refusal ?? {
      status: 201,
      body: { ...info, token: secret },
      headers: { 'cache-control': 'no-store' },
      auditResult: `created token "${name}" with the role ${role}`,
    }
  );
}

async function revoke(context: WriteContext): Promise<Reply> {
  const { name } = context.params;
  const refusal = await change(context, (tokens) =>
    tokens.some((token) => token.name === name)
      ? tokens.filter((token) => token.name !== name)
      : reply(404, 'there is no token with this name'),
  );
  return refusal ?? reply(200, { own: context.login?.token === name });
}

/** Null once the result of `edit` is in etcd. An invalid value holds no usable token, so it is replaced. */
async function change(
  { tokensKey }: WriteContext,
  edit: (tokens: readonly StoredToken[]) => StoredToken[] | Reply,
): Promise<Reply | null> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const found = await tokensKey.read();
    const edited = edit((found && decodeTokens(found.value)) ?? []);
    if (!Array.isArray(edited)) return edited;
    if (await tokensKey.replace(encodeTokens(edited), found?.modRevision ?? 0)) return null;
  }
  return reply(409, 'the tokens were changed concurrently; try again');
}
