/** The routes that `tenurectl drain` and `undrain` use. */

import { z } from 'zod';
import { etcdVotersSchema } from '../protocol/etcd-voters.ts';
import { type Operator, reply } from './operator.ts';
import { outcomeOf, type Route, withSchema } from './route.ts';

const NO_ETCD = 'This server does not use etcd for its callers.';

const DrainedBody = z.object({
  name: z.string('name must be the name of a member').regex(/^[^/]+$/, 'name is no member name'),
  drain: z
    .object(
      {
        since: z.iso.datetime('drain.since must be an ISO 8601 time'),
        etcd: z.array(z.string()).nullable(),
      },
      'drain must be an object, or null to end the drain',
    )
    .nullable(),
});

const TARGET = 'to must be the decimal id of an etcd member';
const LeaderBody = z.object({ to: z.string(TARGET).regex(/^\d+$/, TARGET) });

export const DRAIN_ROUTES: readonly Route[] = [
  {
    kind: 'write',
    method: 'PUT',
    path: '/api/db/keys/drained',
    summary: 'Mark a member as drained, or end that, without any check (used by tenurectl)',
    handle: withSchema(DrainedBody, ({ drains }: Operator, { name, drain }) =>
      outcomeOf(
        drains.write(name, drain).then(() => 'Recorded'),
        'this member cannot write to etcd: ',
      ),
    ),
    responses: {
      200: 'The key was written or deleted.',
      400: 'A field is missing or invalid.',
      503: 'This member cannot write to etcd.',
    },
  },
  {
    kind: 'read',
    path: '/api/db/etcd',
    summary: "List etcd's voters, and which of them run on this machine (used by tenurectl)",
    handle: ({ operator }) =>
      operator
        ? outcomeOf(
            operator.drains.etcdVoters().then((voters) => ({ voters })),
            "this member cannot list etcd's members: ",
          )
        : reply(501, NO_ETCD),
    responses: {
      200: ['The voting members of etcd.', etcdVotersSchema],
      501: NO_ETCD,
      503: "This member cannot list etcd's members.",
    },
  },
  {
    kind: 'write',
    method: 'PUT',
    path: '/api/db/etcd/leader',
    summary: "Move etcd's leadership to another of its members (used by tenurectl)",
    handle: withSchema(LeaderBody, ({ drains }: Operator, { to }) =>
      outcomeOf(
        drains.moveEtcdLeader(to).then(() => 'Moved'),
        "this member cannot move etcd's leadership: ",
      ),
    ),
    responses: {
      200: 'That member leads etcd.',
      400: 'The id is missing or invalid.',
      503: 'etcd refused or did not answer.',
    },
  },
];
