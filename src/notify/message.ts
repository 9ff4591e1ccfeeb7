/** A notification, before it is formatted for a receiver. */
import { createHash } from 'node:crypto';
import { z } from 'zod';

const toldFindingSchema = z.object({
  id: z.string(),
  member: z.string().nullable(),
  subject: z.string().nullable().optional(),
  since: z.string(),
  severity: z.enum(['error', 'warning']),
});

const knownFields = z.object({
  id: z.string().regex(/^[\w-]+$/),
  event: z.string(),
  /** Null: the event has no duration. */
  state: z.enum(['open', 'cleared']).nullable(),
  severity: z.enum(['error', 'warning', 'info']),
  at: z.string(),
  title: z.string(),
  details: z.array(z.string()),
  runbook: z.string().optional(),
  /** These two are from the sender's verdict. */
  writes: z.string().optional(),
  copies: z.int().nullable().optional(),
  /** The machines that its findings are about. */
  machines: z.array(z.string()).optional(),
  /** The finding that opened the incident. It is the same in all its messages. */
  finding: z.record(z.string(), z.unknown()).optional(),
  /** All findings that this message describes. */
  findings: z.array(toldFindingSchema).optional(),
  failover: z.record(z.string(), z.unknown()).optional(),
  discarded: z.record(z.string(), z.unknown()).optional(),
  dropped: z.int().optional(),
});

export const messageSchema = knownFields.loose();

export type ToldFinding = z.infer<typeof toldFindingSchema>;
export type Message = z.infer<typeof messageSchema>;
export type Content = Omit<z.infer<typeof knownFields>, 'id' | 'at'>;
export type Outgoing = Message & { readonly cluster: string; readonly sender: string };

/** Starts a line of `details` that is a shell command. */
export const PROMPT = '  $ ';

export function idOf(...parts: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 24);
}

export function clipped(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length).toWellFormed()}...` : text;
}
