/** The routes through which `tenurectl` reads and writes etcd when it has only a token. */

import { publicKeysSchema } from '../protocol/public-keys.ts';
import { DRAIN_ROUTES } from './drain.ts';
import { anyObject, problem } from './openapi/schemas.ts';
import { reply } from './operator.ts';
import { recordRoute } from './record-route.ts';
import { outcomeOf, type Route } from './route.ts';
import { swapConfig } from './write/config.ts';
import { putProcedure } from './write/procedure.ts';

const NO_KEYS = 'This server does not read etcd for its callers.';

export const KEY_ROUTES: readonly Route[] = [
  {
    kind: 'read',
    path: '/api/db/keys',
    summary: "Read the cluster's keys from etcd (used by tenurectl)",
    handle: ({ operator }) =>
      operator
        ? outcomeOf(operator.publicKeys(), 'this member cannot read etcd: ')
        : reply(501, NO_KEYS),
    responses: {
      200: ['The keys, without those of tokens, backups and poolers.', publicKeysSchema],
      501: NO_KEYS,
      503: 'This member cannot read from etcd.',
    },
  },
  {
    kind: 'write',
    method: 'PUT',
    path: '/api/db/keys/config',
    summary: 'Replace the dynamic configuration unless it has changed (used by tenurectl)',
    handle: swapConfig,
    responses: {
      200: ['The new configuration.', anyObject],
      400: 'A field is missing, or a value is invalid.',
      409: ['The configuration has another revision.', problem],
    },
  },
  {
    kind: 'write',
    method: 'PUT',
    path: '/api/db/keys/procedure',
    summary: 'Record the maintenance procedure unless it has changed (used by tenurectl)',
    periodic: true,
    handle: putProcedure,
    responses: {
      200: ['The new `modRevision`.', anyObject],
      400: 'A field is missing or invalid.',
      409: 'The record has another revision.',
      503: 'This member cannot write to etcd.',
    },
  },
  ...DRAIN_ROUTES,
  recordRoute('expected', { title: 'expected members', written: () => 'Recorded' }),
  recordRoute('silences', { title: 'silences', written: () => 'Recorded' }),
];
