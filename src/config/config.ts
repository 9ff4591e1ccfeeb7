/** The configuration after the file and the variables have been validated. */

import type { Tree } from '../base/objects.ts';
import type { Address } from './schema/address.ts';
import type { BackupSection } from './schema/backup.ts';
import type { LocalConfig } from './schema/schema.ts';

/** The checked configuration. Keys are those of the file; durations are ms, sizes bytes, folders absolute. */
export interface Config extends LocalConfig {
  readonly restapi: LocalConfig['restapi'] & { readonly connect_address: Address };
  readonly postgresql: LocalConfig['postgresql'] & {
    readonly connect_address: Address;
    readonly config_dir: string;
    readonly pgpass: string;
  };
  readonly tenure: LocalConfig['tenure'] & {
    readonly state_dir: string;
    /** As loaded, the local section if it names a repository. `withClusterBackup` adds that of `/config`. */
    readonly backup?: BackupSection | undefined;
  };
  /** `tenure.backup` as written, because its defaults must not override `/config`. */
  readonly typedBackup?: Tree;
  /** Set by `repositoriesOf`: `tenure.backup` describes the second repository. */
  readonly backupRepo?: 2;
  /** `bootstrap.dcs` as written, without unusable values: it becomes `/config`, so nothing in it may be rounded. */
  readonly bootstrapDynamic: Tree;
  /** The file, folder or variable that it was read from, for messages. */
  readonly source?: string;
  /** `tags` as written, for their order and quoting. */
  readonly typedTags?: Tree;
  /** One line for each invalid value outside `bootstrap` that causes only a warning. */
  readonly tolerated?: readonly string[];
  /** Keys of `postgresql` that the file names and leaves empty. */
  readonly emptyPostgresqlKeys?: readonly string[];
}
