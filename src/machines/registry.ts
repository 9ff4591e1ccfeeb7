/** The list of machines and join tokens, which is one value in etcd, and the rules for changing it. */

import { createHash, randomBytes } from 'node:crypto';
import * as z from 'zod';
import { slotName } from '../core/model/names.ts';
import { adoptionSchema } from './adoption/record.ts';
import { progressSchema, rotationSchema } from './rotation/record.ts';
import { addressSchema, NAME } from './settings.ts';
import { siteSchema } from './sites/record.ts';

/** HAProxy has this many server slots. */
export const MAX_MACHINES = 16;
const KEPT_REMOVALS = 100;
/** An expired token is kept for this long, so that its holder is told why it is refused. */
const KEPT_TOKEN_MS = 7 * 86_400_000;

export const applicantSchema = z.object({
  name: z.string().regex(NAME),
  address: addressSchema,
  witness: z.boolean(),
  /** The certificate signing request, which identifies the machine. Empty while it has no key yet. */
  request: z.string().max(4096),
});

const entrySchema = z.looseObject({
  ...applicantSchema.shape,
  /** The number of its server in HAProxy. */
  slot: z.int(),
  /** Its other addresses from which it connects to the cluster's machines. */
  sources: z.array(z.string()).optional(),
  /** Its etcd member did not start. It gets no other until `join` continues, or its tenure-machine starts again. */
  etcdFailed: z.boolean().optional(),
  /** It joined with `--read-only`. While its daemon runs, the member's tags decide. */
  readOnly: z.boolean().optional(),
  rotation: progressSchema.optional(),
});

export const registrySchema = z.looseObject({
  machines: z.array(entrySchema),
  rotation: rotationSchema.optional(),
  adoption: adoptionSchema.optional(),
  /** Null: the other site was removed. */
  site: siteSchema.nullish(),
  tokens: z.array(z.looseObject({ hash: z.string(), expires: z.number(), uses: z.int() })),
  removed: z.array(z.looseObject({ id: z.string(), name: z.string(), address: z.string() })),
});

export type Applicant = z.infer<typeof applicantSchema>;
export type Entry = z.infer<typeof entrySchema>;
export type Registry = z.infer<typeof registrySchema>;

export const EMPTY_REGISTRY: Registry = { machines: [], tokens: [], removed: [] };

/** A request that is denied for a reason that its sender may read. */
export class Refusal extends Error {}

export interface Token {
  /** SHA-256 of the CA's certificate. */
  readonly fingerprint: string;
  readonly secret: string;
}

export function newToken(fingerprint: string): Token {
  return { fingerprint, secret: randomBytes(16).toString('hex') };
}

export function tokenText({ fingerprint, secret }: Token): string {
  return `tenure1.${fingerprint}.${secret}`;
}

export function parseToken(text: string): Token {
  const [, fingerprint, secret] = /^tenure1\.([\da-f]{64})\.([\da-f]{32})$/.exec(text.trim()) ?? [];
  if (fingerprint !== undefined && secret !== undefined) return { fingerprint, secret };
  throw new Error(
    'the token is incomplete or not a join token; copy the whole line that tenurectl init or tenurectl join-token create printed',
  );
}

export function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

export function withToken(
  registry: Registry,
  secret: string,
  { uses, expires }: { readonly uses: number; readonly expires: number },
  now: number,
): Registry {
  const kept = registry.tokens.filter((token) => now < token.expires + KEPT_TOKEN_MS);
  return { ...registry, tokens: [...kept, { hash: sha256(secret), expires, uses }] };
}

export function isRemoved({ removed }: Registry, request: string): boolean {
  return removed.some(({ id }) => id === sha256(request));
}

/** Counts one use of the token. A request that `repeats` an interrupted one uses nothing up. @throws Refusal */
export function useToken(
  registry: Registry,
  secret: string,
  now: number,
  repeats: boolean,
): Registry {
  const again = 'create another with tenurectl join-token create';
  const token = registry.tokens.find(({ hash }) => hash === sha256(secret));
  if (token === undefined) throw new Refusal(`the token is not valid for this cluster; ${again}`);
  if (now >= token.expires)
    throw new Refusal(`the token expired at ${new Date(token.expires).toISOString()}; ${again}`);
  if (repeats) return registry;
  if (token.uses < 1) throw new Refusal(`the token is used up; ${again}`);
  const tokens = registry.tokens.map((one) =>
    one === token ? { ...one, uses: one.uses - 1 } : one,
  );
  return { ...registry, tokens };
}

/** Adds a machine that has a token. @throws Refusal */
export function admit(
  registry: Registry,
  secret: string,
  applicant: Applicant,
  now: number,
): Registry {
  const { name, address, witness, request } = applicant;
  const known = registry.machines.find((one) => one.request === request);
  const repeats = known?.name === name && known.address === address && known.witness === witness;
  const charged = useToken(registry, secret, now, repeats);
  const other = registry.site?.other;
  if (other && !witness) refuseClash(other.machines, applicant, other.scope);
  return repeats ? charged : withMachine(charged, applicant);
}

type Named = Pick<Applicant, 'name' | 'address'>;

/** A primary would take the other site's member of the same name for its synchronous standby. @throws Refusal */
export function refuseClash(machines: readonly Named[], applicant: Named, scope: string): void {
  const other = machines.find(
    ({ name, address }) =>
      slotName(name) === slotName(applicant.name) || address === applicant.address,
  );
  if (other !== undefined)
    throw new Refusal(
      `${other.name} (${other.address}) of the site ${scope} has this name or address; choose another with --name or --address`,
    );
}

/** @throws Refusal */
export function withMachine(registry: Registry, applicant: Applicant): Registry {
  const { machines } = registry;
  const { name, address, witness, request } = applicant;
  if (isRemoved(registry, request))
    throw new Refusal(
      'this machine was removed from the cluster; move its /etc/tenure/tls away first',
    );
  // Names that differ only in case or punctuation would share a replication slot.
  const other = machines.find(
    (one) =>
      slotName(one.name) === slotName(name) || one.address === address || one.request === request,
  );
  if (other !== undefined)
    throw new Refusal(
      `${other.name} (${other.address}) already has this name, address or key; choose another with --name or --address, or run tenurectl member remove ${other.name}`,
    );
  const slots = Array.from({ length: MAX_MACHINES }, (_, index) => index + 1);
  const slot = slots.find((free) => !machines.some((one) => one.slot === free));
  if (slot === undefined) throw new Refusal(`a cluster has at most ${MAX_MACHINES} machines`);
  return { ...registry, machines: [...machines, { name, address, witness, request, slot }] };
}

export function withoutMachine(registry: Registry, { name, address, request }: Entry): Registry {
  return {
    ...registry,
    machines: registry.machines.filter((one) => one.name !== name),
    removed: [...registry.removed, { id: sha256(request), name, address }].slice(-KEPT_REMOVALS),
  };
}

export function withFields(registry: Registry, address: string, fields: Partial<Entry>): Registry {
  const machines = registry.machines.map((one) =>
    one.address === address ? { ...one, ...fields } : one,
  );
  return { ...registry, machines };
}

export const withEtcdFailed = (registry: Registry, address: string, failed: boolean): Registry =>
  withFields(registry, address, { etcdFailed: failed || undefined });

/** The names or addresses of removed machines that no present machine has taken over. */
export function vacated({ machines, removed }: Registry, field: 'name' | 'address'): string[] {
  const gone = removed.map((one) => one[field]);
  return [...new Set(gone)].filter((value) => !machines.some((one) => one[field] === value));
}
