/** What a command is given before it opens a session. */
import type { Command } from 'commander';
import type { ImportRequest } from '../importer/request.ts';
import type { Session } from '../procedures/session.ts';

/** Options of every command. */
export interface Globals {
  readonly configFile?: string;
  readonly dcsUrl?: string | undefined;
  readonly insecure?: boolean;
  readonly strict?: boolean;
  /** `configFile` describes another site than the environment does. */
  readonly otherSite?: boolean;
}

/** Runs a command's work in a session of the named cluster, or of the configured one. */
export interface OnCluster {
  on(
    cluster: string | undefined,
    work: (session: Session) => Promise<unknown>,
    inputs?: Inputs,
  ): Promise<void>;
}

/** Splits the arguments `[cluster] <what>`, which commander cannot declare. */
export function afterCluster(
  words: readonly string[],
  command: Command,
  what: string,
): [name: string, cluster: string | undefined] {
  if (words.length > 2) command.error(`error: expected [cluster] <${what}>`);
  const [name = '', cluster] = words.toReversed();
  return [name, cluster];
}

/** What a command reads besides its configuration. Under sudo, it is opened before the process leaves root. */
export interface Inputs {
  readonly files?: readonly (string | undefined)[];
  /** The configuration file of a second cluster. */
  readonly otherSite?: string | undefined;
  /** It logs in to PostgreSQL with libpq's password and TLS files. */
  readonly libpq?: boolean;
  readonly source?: ImportRequest;
}
