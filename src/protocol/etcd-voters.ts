/** The voting members of etcd as one daemon sees them, served at `GET /api/db/etcd`. */
import { z } from 'zod';

export const etcdVotersSchema = () =>
  z.object({
    voters: z.array(
      z.object({
        /** Decimal. */
        id: z.string(),
        name: z.string(),
        /** The host names and addresses under which it runs. */
        hosts: z.array(z.string()),
        /** It runs on the machine of the daemon that answers. */
        local: z.boolean(),
        /** It answers, and knows of a leader. */
        healthy: z.boolean(),
        leader: z.boolean(),
      }),
    ),
  });

export type EtcdVoter = z.infer<ReturnType<typeof etcdVotersSchema>>['voters'][number];

export interface ObservedVoter extends Pick<EtcdVoter, 'id' | 'name'> {
  readonly host: string;
  /** Null: it does not answer, but is not among the configured endpoints either. */
  readonly healthy: boolean | null;
}
