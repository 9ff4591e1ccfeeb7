/** The last rotation, which the command advances and every tenure-machine follows. See docs/contributing/machines.md. */
import * as z from 'zod';

const authoritySchema = z.looseObject({
  /**
   * - `open`: the machines trust both CAs, and present certificates of the previous one.
   * - `switch`: they present new keys, with certificates of the new CA.
   * - `retire`: they trust only the new CA.
   */
  phase: z.enum(['open', 'switch', 'retire', 'done']),
  certificate: z.string(),
  previous: z.array(z.string()),
  /** The machines that got the CA's key, a certificate of it or the passwords, by the ids that the list of removed machines uses. */
  holders: z.array(z.string()),
});

export const rotationSchema = z.looseObject({
  /** The rotation's start in wall-clock ms, or more if that is needed to exceed all earlier ids. */
  id: z.int(),
  /**
   * - `prepare`: each database machine publishes a key for which the secrets will be encrypted.
   * - `accept`: they store the secrets, and the REST API accepts the new password too.
   * - `use`: the roles and the files get the new passwords.
   * - `retire`: the previous API password and the sessions of the roles end.
   */
  passwords: z.enum(['prepare', 'accept', 'use', 'retire', 'done']),
  passwordsOnly: z.boolean(),
  /** The change of the CA. A rotation of only the passwords keeps that of the rotation before it. */
  authority: authoritySchema.optional(),
});

/** A machine's progress, in its entry of the registry. */
export const progressSchema = z.looseObject({
  /** The machine's request for the secrets of the rotation `id`, and the answer, until it has stored them. */
  delivery: z.object({ id: z.int(), key: z.string(), envelope: z.string().optional() }).optional(),
  /** The fingerprint of the newest CA for which the machine has all that it needs. */
  authority: z.string().optional(),
  /** The signing request of the key that it will use with that CA. Absent once it does. */
  request: z.string().optional(),
});

/** The answer to `/rotation`. */
export const reportSchema = z.object({
  /** The newest rotation whose secrets the machine has. */
  id: z.int(),
  /** The last position that is in force in its files and programs, apart from etcd. */
  applied: z.string().nullable(),
  waiting: z.string().nullable(),
  /** What a rotation would break on this machine. */
  obstacles: z.array(z.string()),
  /** A new CA needs a reload of HAProxy, because one of its checks has no client certificate. */
  reloadsHaproxy: z.boolean().optional(),
});

export type Rotation = z.infer<typeof rotationSchema>;
export type Authority = z.infer<typeof authoritySchema>;
export type Progress = z.infer<typeof progressSchema>;
export type RotationStatus = z.infer<typeof reportSchema>;

export function positionOf({ id, passwords, authority }: Rotation): string {
  return `${id} ${passwords} ${authority?.phase ?? 'none'}`;
}

export function trustedBy({ phase, certificate, previous }: Authority): string[] {
  return phase === 'open' || phase === 'switch' ? [...previous, certificate] : [certificate];
}

export const COMMANDS = {
  all: 'tenurectl rotate',
  passwords: 'tenurectl rotate --passwords',
  finish: 'tenurectl rotate --finish',
} as const;

export type Mode = keyof typeof COMMANDS;

/** The command that is running or was interrupted. Null also while applications have time to get the new CA. */
export function unfinished(rotation: Rotation | undefined): Mode | null {
  if (rotation === undefined) return null;
  if (rotation.passwords !== 'done') return rotation.passwordsOnly ? 'passwords' : 'all';
  const phase = rotation.authority?.phase;
  return phase === 'switch' || phase === 'retire' ? 'finish' : null;
}
