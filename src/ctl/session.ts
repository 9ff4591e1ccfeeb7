/** The interfaces that commands work with. src/cli.ts provides their implementations. */

import type { Clock } from '../base/clock.ts';
import type { Member } from '../core/model/model.ts';
import type { OwnEtcdFacts, RotationFacts } from '../health/facts.ts';
import type { ImportRequest } from '../importer/request.ts';
import type { EtcdEndpointFacts } from '../protocol/diagnostics.ts';
import type { MachineServices } from '../protocol/machine-services.ts';
import type { ClusterStore } from '../store/cluster.ts';
import type { MachineProgress } from './config/machine-progress.ts';

/** Options of every command. */
export interface Globals {
  readonly configFile?: string;
  readonly dcsUrl?: string | undefined;
  readonly insecure?: boolean;
  readonly strict?: boolean;
  /** `configFile` describes another site than the environment does. */
  readonly otherSite?: boolean;
}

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
    | 'removeCluster'
    | 'writeProcedure'
    | 'writeDrained'
    | 'writeList'
    | 'leaseRemaining'
  > & { readonly failovers?: Pick<ClusterStore['failovers'], 'value'> };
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
  /** On a machine of `init` or `join`, appends the remedy to an error about an unreachable etcd or a missing leader. */
  readonly withWayOut?: (message: string) => Promise<string>;
  readonly terminal: Terminal;
}

export interface Answer {
  readonly status: number;
  readonly text: string;
  /** The reason that Tenure adds to Patroni's text. Empty if the member runs Patroni. */
  readonly why: string;
}

/** The REST API of the members. */
export interface MemberApi {
  /**
   * @param path such as `restart`
   * @throws Error the request failed, or took longer than `timeoutMs`
   */
  send(
    member: Pick<Member, 'name' | 'apiUrl'>,
    method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE',
    path: string,
    timeoutMs: number,
    body?: Readonly<Record<string, unknown>>,
  ): Promise<Answer>;
}

/** The command's standard input, output and error. */
export interface Terminal {
  /** Standard output is a TTY. */
  readonly isScreen: boolean;
  /** One or more lines for standard output. */
  say(text: string): void;
  /** One line for standard error. */
  warn(text: string): void;
  /** Prompts until there is an answer. An empty one gives `fallback`. @throws CtlError the input has ended */
  ask(question: string, fallback?: string): Promise<string>;
  /** Prompts without echoing the answer. @throws CtlError the input has ended */
  secret(question: string): Promise<string>;
  /** An empty answer means no. @throws CtlError the input has ended */
  confirm(question: string): Promise<boolean>;
  /** Reads all of standard input. */
  input(): Promise<string>;
  /** Clears the screen if the output is a TTY. */
  clear(): void;
  /** Flushes the output. Returns the write error, as for a closed pipe, or null. */
  lost(): Promise<NodeJS.ErrnoException | null>;
}

/** Fails the command with `Error: …` and exit code 1. */
export class CtlError extends Error {
  override readonly name = 'CtlError';
}

/** A member may have written to etcd, although the request has failed. */
export class Unconfirmed extends CtlError {}

/** Neither the arguments nor the configuration name a cluster. */
export class NoClusterName extends CtlError {
  constructor() {
    super('no cluster name given; pass it as an argument or set scope in the configuration');
  }
}

/** Whether every request of the command succeeded. */
export type Done = boolean;

/** What a command reads besides its configuration. Under sudo, it is opened before the process leaves root. */
export interface Inputs {
  readonly files?: readonly (string | undefined)[];
  /** The configuration file of a second cluster. */
  readonly otherSite?: string | undefined;
  /** It logs in to PostgreSQL with libpq's password and TLS files. */
  readonly libpq?: boolean;
  readonly source?: ImportRequest;
}
