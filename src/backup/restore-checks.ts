/** What the operator must look at before the restored member starts. */
import { join, resolve } from 'node:path';
import { exists } from '../base/files.ts';
import type { Config } from '../config/config.ts';

type Parameters = Readonly<Record<string, string>>;

const TLS_FILES = {
  ssl_cert_file: 'server.crt',
  ssl_key_file: 'server.key',
  ssl_ca_file: '',
  ssl_crl_file: '',
};

/** Files outside the data directory are not in a backup, and PostgreSQL does not start without these. */
export async function missingFiles(
  parameters: Parameters,
  dataDir: string,
  libraryDir: string,
): Promise<string[]> {
  const lines: string[] = [];
  if (/^(on|t|y|1)/i.test(parameters.ssl ?? ''))
    for (const [name, usual] of Object.entries(TLS_FILES)) {
      const file = parameters[name] ?? usual;
      if (file !== '' && !(await exists(resolve(dataDir, file))))
        lines.push(`PostgreSQL cannot start until ${file} (${name}) exists.`);
    }
  if (parameters.dynamic_library_path !== undefined) return lines;
  for (const entry of (parameters.shared_preload_libraries ?? '').split(',')) {
    const library = entry.trim().replace(/^"(.*)"$/, '$1');
    const path = library.startsWith('/')
      ? library
      : join(libraryDir, library.replace('$libdir', ''));
    if (library !== '' && !(await exists(path)) && !(await exists(`${path}.so`)))
      lines.push(
        `PostgreSQL cannot start until ${library} (shared_preload_libraries) is installed.`,
      );
  }
  return lines;
}

/** The new member's file is often a copy of one of the source's, and the backup cannot tell. */
export function outwardKeys({ postgresql, tenure }: Config): string[] {
  const keys = {
    'tenure.poolers': tenure.poolers?.length,
    'postgresql.callbacks': Object.values(postgresql.callbacks ?? {}).some(Boolean),
    'postgresql.pre_promote': postgresql.pre_promote,
    'postgresql.before_stop': postgresql.before_stop,
    'postgresql.recovery_conf': postgresql.recovery_conf,
    'postgresql.create_replica_methods': postgresql.create_replica_methods?.some(
      (name) => name !== 'basebackup',
    ),
  };
  return Object.entries(keys).flatMap(([key, value]) =>
    value ? [`This member's file sets ${key}; check that it does not lead to the source.`] : [],
  );
}
