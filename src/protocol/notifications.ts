/** What members report about their notifications. It holds no URL and no command. */
import { z } from 'zod';

export const RECEIVERS = ['webhook', 'command', 'heartbeat'] as const;
export type Receiver = (typeof RECEIVERS)[number];

export const NOTIFICATIONS_PATH = '/api/db/notifications';

export const receiverStatus = () =>
  z.object({
    receiver: z.string(),
    /** The messages that no member is known to have delivered. */
    pending: z.int(),
    /** Why it keeps failing. Null does not mean that it was tried. */
    failure: z.string().nullable(),
  });

/** `results` is empty on a member without notifications. */
export const testReplySchema = () =>
  z.object({
    results: z.array(z.object({ receiver: z.string(), ok: z.boolean(), text: z.string() })),
  });

export type ReceiverStatus = z.infer<ReturnType<typeof receiverStatus>>;
export type TestReply = z.infer<ReturnType<typeof testReplySchema>>;
