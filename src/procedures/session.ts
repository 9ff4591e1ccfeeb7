/** The interfaces that commands work with. src/cli.ts provides their implementations. */

import type { Clock } from '../base/clock.ts';
import type { OwnEtcdFacts, RotationFacts } from '../health/facts.ts';
import type { MemberApi } from '../peers/member-api.ts';
import type { EtcdEndpointFacts } from '../protocol/diagnostics.ts';
import type { MachineProgress, MachineServices } from '../protocol/machine-services.ts';
import type { OtherSite } from '../protocol/other-site.ts';
import type { ClusterStore } from '../store/cluster.ts';
import type { Terminal } from './terminal.ts';

export interface Session {
  readonly clock: Clock;
  /** Name of the cluster. */
  readonly scope: string;
  readonly store: Pick<
    ClusterStore,
    | 'read'
    | 'writeFailover'
    | 'deleteFailover'
    | 'replaceConfig'
    | 'readConfigHistory'
    | 'removeCluster'
    | 'writeProcedure'
    | 'writeDrained'
    | 'writeList'
    | 'leaseRemaining'
  > &
    Partial<Pick<ClusterStore, 'recordConfig'>> & {
      readonly failovers?: Pick<ClusterStore['failovers'], 'value'>;
    };
  readonly members: MemberApi;
  /** The REST API in the configuration file, if that file belongs to this cluster. */
  readonly localApiUrl?: string | undefined;
  readonly inspectEtcd?: () => Promise<readonly EtcdEndpointFacts[]>;
  /** Null: the configuration is not that of a machine whose etcd `init` or `join` set up. */
  readonly inspectOwnEtcd?: () => Promise<OwnEtcdFacts | null>;
  /** Null: the configuration is not that of a machine that `init` or `join` set up. */
  readonly services?: () => Promise<MachineServices | null>;
  /** Null: the configuration is not that of a machine that `init` or `join` set up. */
  readonly machineProgress?: () => Promise<readonly MachineProgress[] | null>;
  /** Null: as for `services`. */
  readonly inspectRotation?: () => Promise<RotationFacts | null>;
  /** Asks the other site now. Null: as for `services`. */
  readonly inspectOtherSite?: () => Promise<OtherSite | null>;
  /** The configuration file, if it names the cluster's etcd. It may be that of a machine. */
  readonly machineFile?: string | undefined;
  /** On a machine of `init` or `join`, appends the remedy to an error about an unreachable etcd or a missing leader. */
  readonly withWayOut?: (message: string) => Promise<string>;
  readonly terminal: Terminal;
}

/** Whether the command did its job. If not, it has said why, and exits with 1. */
export type Done = boolean;

/** A command that describes the cluster has done its job even if a member did not answer. Only --strict then exits with 1. */
export type Described = 'complete' | 'incomplete';
