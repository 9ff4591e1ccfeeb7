/** The routes of the notifications. Neither shows or changes a URL or the command. */
import { NOTIFICATIONS_PATH, testReplySchema } from '../protocol/notifications.ts';
import { anyObject } from './openapi/schemas.ts';
import { reply } from './operator.ts';
import type { Route } from './route.ts';

export const NOTIFICATION_ROUTES: readonly Route[] = [
  {
    kind: 'read',
    path: NOTIFICATIONS_PATH,
    summary: 'Show the announced and pending notifications (read by daemons)',
    handle: ({ operator }) => reply(200, operator?.notifications.peerState() ?? {}),
    responses: { 200: ['The journal; empty on a member without notifications.', anyObject] },
  },
  {
    kind: 'write',
    method: 'POST',
    path: `${NOTIFICATIONS_PATH}/test`,
    summary: 'Send a test message from this member to each receiver',
    handle: async ({ notifications }) => reply(200, await notifications.test()),
    responses: { 200: ['The outcome for each receiver.', testReplySchema] },
  },
];
