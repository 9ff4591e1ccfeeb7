/** The packages that provide PostgreSQL, its extensions and locales. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isImage } from '../../base/container.ts';
import { installAdvice, thisSystem } from '../../base/packages.ts';
import { ADVISED_VERSION } from '../../base/program-versions.ts';
import { packagedBinDirs } from '../exec/tools.ts';

const CONTRIB =
  `adminpack amcheck auth_delay auto_explain autoinc basic_archive bloom btree_gin btree_gist citext cube
  dblink dict_int dict_xsyn earthdistance file_fdw fuzzystrmatch hstore insert_username intagg intarray isn lo ltree
  moddatetime pageinspect passwordcheck pg_buffercache pg_freespacemap pg_prewarm pg_stat_statements pg_surgery pg_trgm
  pg_visibility pg_walinspect pgcrypto pgrowlocks pgstattuple postgres_fdw refint seg sslinfo tablefunc tcn
  test_decoding tsm_system_rows tsm_system_time unaccent uuid-ossp xml2`.split(/\s+/);

const REMOVED_IN_17 = ['adminpack', 'old_snapshot'];

export function serverAdvice(version: number | null, system = thisSystem()): string {
  const debian = version === null ? 'postgresql' : `postgresql-${version}`;
  return installAdvice(debian, `postgresql${version ?? ADVISED_VERSION}-server`, system);
}

/** Null: this is not Tenure's image, or it has the version. */
export function imageLacks(version: number): string | null {
  if (!isImage()) return null;
  if (packagedBinDirs(version).some((folder) => existsSync(join(folder, 'postgres')))) return null;
  return `this image lacks PostgreSQL ${version}, the version of the data; use the previous image, or ${serverAdvice(version)}`;
}

/** For an extension or a library. An unknown one gets the name that the repositories' convention suggests. */
export function moduleAdvice(name: string, version: number, system = thisSystem()): string {
  const advice = (debian: string, redhat: string): string =>
    installAdvice(`postgresql-${debian}`, redhat, system);
  if (!/^[\w-]+$/.test(name)) return 'copy it from another machine';
  if (version >= 17 && REMOVED_IN_17.includes(name))
    return 'PostgreSQL 17 has removed it, so drop it';
  if (CONTRIB.includes(name)) return advice(`${version}`, `postgresql${version}-contrib`);
  const language = /plperl|plpython3|pltcl/.exec(name)?.[0];
  if (language) return advice(`${language}-${version}`, `postgresql${version}-${language}`);
  if (name.startsWith('postgis')) return advice(`${version}-postgis-3`, `postgis3X_${version}`);
  if (name === 'vector') return advice(`${version}-pgvector`, `pgvector_${version}`);
  const short = /^pg_(cron|partman|repack|squeeze)/.exec(name)?.[1];
  if (short) return advice(`${version}-${short}`, `pg_${short}_${version}`);
  return `try ${advice(`${version}-${name.replaceAll('_', '-')}`, `${name}_${version}`)}`;
}

export function localeAdvice(locale: string, system = thisSystem()): string {
  const install = installAdvice(
    'locales-all',
    `glibc-langpack-${/^[a-z]+/.exec(locale)?.[0] ?? 'en'}`,
    system,
  );
  return system === 'debian' && !isImage()
    ? `${install}, or add it with dpkg-reconfigure locales`
    : install;
}
