/** The adoption of a running cluster, as the registry records it. docs/design/adoption.md explains the phases. */
import * as z from 'zod';

export const adoptionSchema = z.looseObject({
  phase: z.enum([
    'joining',
    'pausing',
    'switching',
    'adopted',
    'returning',
    'returned',
    'finished',
  ]),
  /** The former daemon. Absent: Patroni. */
  product: z.string().optional(),
  /** The order in which the machines change their daemon. The primary is last. */
  order: z.array(z.string()).default([]),
  /** The machines that run the daemon which the phase asks for. */
  done: z.array(z.string()).default([]),
  /** The former cluster's leader and dynamic configuration at the switch. */
  leader: z.string().optional(),
  config: z.looseObject({}).optional(),
});

export type Adoption = z.infer<typeof adoptionSchema>;
export type Phase = Adoption['phase'];

/** The former daemon is Patroni, or Tenure with a hand-written file. */
export type Daemon = 'former' | 'new';

export function daemonIn(phase: Phase): Daemon {
  return ['switching', 'adopted', 'finished'].includes(phase) ? 'new' : 'former';
}
