/** The services of the machines that `init` and `join` set up, as `restart --rolling` and `doctor` see them. */

import { z } from 'zod';
import { sudo } from '../base/system-commands.ts';
import type { Known } from '../core/model/known.ts';
import { fileFacts } from './files.ts';
import type { Parsed } from './parsed.ts';
import { disks } from './resources.ts';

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

export const SERVICE_UNITS = {
  machine: 'tenure-machine',
  etcd: 'tenure-etcd',
  haproxy: 'tenure-haproxy',
  pgbouncer: 'tenure-pgbouncer',
  daemon: 'tenure@main',
} as const;

export const runningServiceSchema = z.object({
  service: serviceSchema,
  /** Differs after each restart. */
  instance: z.string(),
  ready: z.boolean(),
  /** Why it needs a restart. */
  outdated: z.string().nullable(),
});

export const poolName = () => z.object({ database: z.string(), role: z.string() });

/** How the path from one machine to another's PostgreSQL fails. `rest-port`: only the daemon's port there does. */
export type PathFault = 'silent' | 'refused' | 'large-packets' | 'lossy' | 'rest-port';

const machineHealth = () =>
  z.object({
    /** The services that should run and do not. `frozen`: by SIGSTOP. */
    stopped: z.array(
      z.object({ service: serviceSchema.exclude(['haproxy-sessions']), frozen: z.boolean() }),
    ),
    /** Those of etcd. */
    disks: disks(),
    /** `dates` is null if the file cannot be read. */
    certificates: z.array(
      z.object({
        file: z.string(),
        /** It is from `tenurectl certificate set`, so the operator renews it. */
        isCompany: z.boolean().optional(),
        dates: z
          .object({ notBefore: z.string(), notAfter: z.string(), authority: z.string().optional() })
          .nullable(),
      }),
    ),
    files: fileFacts().optional(),
    /** The units that systemd would not start at boot. */
    disabledUnits: z.array(z.string()).optional(),
    /** Present if haproxy.cfg cannot be brought to the present rules. */
    haproxyRules: z.object({ file: z.string(), why: z.string() }).optional(),
    /** HAProxy runs with the plain rules. Absent if it does not answer. */
    haproxyWithoutLua: z.boolean().optional(),
    /** Absent while PgBouncer is off. `isShared`: `tenure.pools` is set. */
    pools: z
      .object({
        isShared: z.boolean(),
        /** In server connections of all machines. */
        shortage: z.object({ needed: z.number(), share: z.number() }).optional(),
        /** The pools whose clients have waited longest. `cause` is `login`, `size` or `budget`. */
        starved: z
          .array(
            poolName().extend({
              waiting: z.number(),
              waitSeconds: z.number(),
              servers: z.number(),
              cause: z.string(),
              why: z.string(),
            }),
          )
          .optional(),
        /** The pools that cannot log in to the server, because their role's password was set. */
        stalePasswords: z.array(poolName()).optional(),
      })
      .optional(),
    /** Absent on a witness. */
    routes: z
      .object({
        /** Why the ports for clients are closed. */
        closed: z.string().optional(),
        /** `to` is an address. `fault` is a `PathFault`, or null if the path works. */
        paths: z.array(z.object({ to: z.string(), fault: z.string().nullable() })),
      })
      .optional(),
    proxies: z.array(
      z.object({
        service: z.enum(['haproxy', 'pgbouncer']),
        /** The section of `file` that the limit applies to. */
        section: z.string().nullable(),
        file: z.string(),
        used: z.number(),
        max: z.number(),
      }),
    ),
  });

export type MachineHealth = Parsed<typeof machineHealth>;
export type PoolsHealth = NonNullable<MachineHealth['pools']>;
export type RoutesHealth = NonNullable<MachineHealth['routes']>;
export type PoolName = Parsed<typeof poolName>;
export type PoolShortage = NonNullable<PoolsHealth['shortage']>;
export type StarvedPool = NonNullable<PoolsHealth['starved']>[number];
export type ProxyLoad = MachineHealth['proxies'][number];

export const serviceReportSchema = z.object({
  services: z.array(runningServiceSchema),
  health: machineHealth(),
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
  /** Absent if there is an `error`. */
  readonly health?: MachineHealth | undefined;
  readonly error?: string;
}

export interface MachineReport extends ServiceReport {
  readonly name: string;
  readonly address: string;
  readonly onlyVoter: boolean;
}

export interface MachineServices {
  /**
   * With `orLastKnown`, tenure-machine's last list of the machines is used if etcd cannot be read, as on a machine with a
   * sick network. That is enough for a report, but not for a change.
   */
  list(options?: { readonly orLastKnown: boolean }): Promise<readonly MachineReport[]>;
  /** Null: the instance has been stopped, or is about to be. A lost answer is a temporary obstacle. */
  restart(address: string, request: RestartRequest): Promise<Obstacle | null>;
}

export const UPDATE_SERVICES = sudo('tenurectl update-services');

/** How far the tenure-machine of a database machine has followed `/config`. */
export interface MachineProgress {
  readonly name: string;
  readonly status: Known<{
    /** Absent while the service waits for a recovery or for its address. */
    readonly configRevision?: number | undefined;
    readonly problems: readonly string[];
    readonly poolRemarks?: readonly string[] | undefined;
  }>;
}

/** Begins a fault of an etcd member whose data may be intact, on a disk that cannot be used now. */
export const ETCD_DISK = "etcd's own disk";
