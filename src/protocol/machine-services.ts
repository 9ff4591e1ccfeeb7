/** The services of the machines that `init` and `join` set up, as `restart --rolling` and `doctor` see them. */
import { z } from 'zod';

/** `haproxy-sessions` stands for the processes that keep HAProxy's sessions after a reload. Restarting it ends them. */
export const serviceSchema = z.enum([
  'machine',
  'etcd',
  'haproxy',
  'pgbouncer',
  'daemon',
  'haproxy-sessions',
]);
export type ServiceName = z.infer<typeof serviceSchema>;

export const SERVICE_TITLES: Readonly<Record<ServiceName, string>> = {
  machine: 'tenure-machine',
  etcd: 'etcd',
  haproxy: 'HAProxy',
  pgbouncer: 'PgBouncer',
  daemon: 'the daemon',
  'haproxy-sessions': "HAProxy's former process",
};

export const runningServiceSchema = z.object({
  service: serviceSchema,
  /** Differs after each restart. */
  instance: z.string(),
  ready: z.boolean(),
  /** Why it needs a restart. */
  outdated: z.string().nullable(),
});

export const restartRequestSchema = z.object({
  service: serviceSchema,
  /** The request has no effect on another instance, so it can be repeated. */
  instance: z.string(),
  /** The addresses of machines that are off. etcd restarts although it lacks a quorum without them meanwhile. */
  off: z.array(z.string()).optional(),
  dryRun: z.boolean().optional(),
});

export const obstacleSchema = z.object({ why: z.string(), temporary: z.boolean() });

export type RunningService = z.infer<typeof runningServiceSchema>;
export type RestartRequest = z.infer<typeof restartRequestSchema>;
export type Obstacle = z.infer<typeof obstacleSchema>;

export interface ServiceReport {
  /** Empty if there is an `error`. */
  readonly services: readonly RunningService[];
  readonly error?: string;
  /** Its tenure-machine is of a release that cannot restart services. */
  readonly older?: true;
}

export interface MachineReport extends ServiceReport {
  readonly name: string;
  readonly address: string;
  readonly onlyVoter: boolean;
}

export interface MachineServices {
  list(): Promise<readonly MachineReport[]>;
  /** Null: the instance has been stopped, or is about to be. A lost answer is a temporary obstacle. */
  restart(address: string, request: RestartRequest): Promise<Obstacle | null>;
}

export const UPDATE_SERVICES = 'sudo tenurectl update-services';
