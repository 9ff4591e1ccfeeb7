/**
 * The statement that a cluster was recovered, and with which machines. It is signed with the CA's key of that time, so
 * that a lost machine can still verify it after a rotation, when TLS between it and the cluster no longer works.
 */
import { sign, verify, X509Certificate } from 'node:crypto';
import * as z from 'zod';
import { readJson } from '../../base/json-file.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { Layout } from '../layout.ts';
import type { Registry } from '../registry.ts';
import { addressSchema } from '../settings.ts';
import { recoveryFiles } from './files.ts';

export const KEPT_NOTICES = 10;

/** A notice's content. A machine's id is the SHA-256 of its signing request, because names and addresses are reused. */
export const noticeSchema = z.object({
  /** When the recovery began, in epoch ms. It also orders the recoveries of a cluster. */
  time: z.number(),
  primary: z.object({ name: z.string(), address: addressSchema }),
  kept: z.array(z.object({ id: z.string(), former: addressSchema, address: addressSchema })),
  lost: z.array(z.object({ id: z.string(), address: addressSchema })),
});
export const signedSchema = z.object({ text: z.string(), signature: z.string() });
export const noticesSchema = z.object({
  recoveries: z.array(signedSchema).max(KEPT_NOTICES).default([]),
});

export type Notice = z.infer<typeof noticeSchema>;
export type Signed = z.infer<typeof signedSchema>;

export function signNotice(notice: Notice, caKey: string): Signed {
  const text = JSON.stringify(notice);
  return { text, signature: sign('sha256', Buffer.from(text), caKey).toString('base64') };
}

/** Whether one of the CAs has signed the notice. @param authorities one or more certificates in PEM */
export function isAuthentic({ text, signature }: Signed, authorities: string): boolean {
  return (authorities.match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g) ?? []).some((pem) =>
    verify(
      'sha256',
      Buffer.from(text),
      new X509Certificate(pem).publicKey,
      Buffer.from(signature, 'base64'),
    ),
  );
}

export function contentOf({ text }: Signed): Notice | undefined {
  return noticeSchema.safeParse(parseJson(text)).data;
}

export interface Identity {
  readonly id: string;
  /** The machine has a hold. A survivor without one has gone on with the old etcd, and may have commits of its own. */
  readonly isHeld: boolean;
  /** The last recovery that this machine took part in, or joined after. */
  readonly recoveredAt: number | undefined;
  /** When the machine's key was made, in epoch ms. It stands in if machine.yml lacks `recoveredAt`. */
  readonly keyCreatedAt: number;
}

/** Whether the recovery excludes this machine, known to the survivors or not. Of two recoveries, the later wins. */
export function leavesOut({ time, kept, lost }: Notice, own: Identity): boolean {
  const isOwn = ({ id }: { readonly id: string }): boolean => id === own.id;
  const since = own.recoveredAt ?? (lost.some(isOwn) ? 0 : own.keyCreatedAt);
  return time > since && !(own.isHeld && kept.some(isOwn));
}

export function noticesIn(registry: Registry): Signed[] {
  return noticesSchema.safeParse(registry).data?.recoveries ?? [];
}

export async function localNotices(layout: Layout): Promise<Signed[]> {
  const found = await readJson(recoveryFiles(layout).notices, noticesSchema, 'ignore').catch(
    () => null,
  );
  return found?.recoveries ?? [];
}
