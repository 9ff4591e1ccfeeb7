/** Reads a report with the system's tar, and plants what no report may hold. Each planted text has `SECRET` or `QUERY` in it. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

export type Files = Readonly<Record<string, string>>;

export const SECRET = 'xsecx';
export const QUERY = 'xsqlx';

export function extract(archive: string): Files {
  const folder = `${archive}.d`;
  mkdirSync(folder);
  execFileSync('tar', ['-xzf', archive, '-C', folder, '--strip-components=1']);
  const paths = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(
    paths.map((path) => [relative(folder, path), readFileSync(path, 'utf8')]),
  );
}

/** The first place of each text in each file. */
export function occurrences(files: Files, texts: readonly string[]): string[] {
  return Object.entries(files).flatMap(([name, content]) =>
    texts.flatMap((text) => {
      const at = content.indexOf(text);
      return at < 0 ? [] : `${name}: ${content.slice(Math.max(0, at - 150), at + 50)}`;
    }),
  );
}

/** With `log_statement = all`, these reach every kind of line in PostgreSQL's log. Several fail on purpose. */
export const STATEMENTS = [
  `SELECT '${QUERY}-plain'`,
  `SELECT 1,\n'${QUERY}-second-line',\n'LOG:  checkpoint starting: ${QUERY}'`,
  `SELECT '${`${QUERY} `.repeat(8200)}'`,
  `${QUERY}_syntax`,
  `SELECT '${QUERY}-value'::int`,
  `SELECT '{${QUERY}'::json`,
  `CREATE TEMP TABLE t (a text UNIQUE); INSERT INTO t VALUES ('${QUERY}'), ('${QUERY}')`,
  `DO $$ BEGIN RAISE LOG '${QUERY}'; RAISE WARNING '${QUERY}' USING HINT = '${QUERY}'; EXECUTE 'TABLE ${QUERY}'; END $$`,
  `CREATE ROLE app PASSWORD '${SECRET}-role'`,
  `ALTER ROLE app PASSWORD\n$x$${SECRET}-next-line$x$`,
  `ALTER ROLE app PASSWORD = '${SECRET}-mistyped'`,
  `CREATE SUBSCRIPTION s CONNECTION 'password=${SECRET}-subscription' PUBLICATION p WITH (wrong)`,
];

export const parametersWith = (suffix: string) => ({
  log_statement: 'all',
  'app.signing': `${SECRET}-custom-${suffix}`,
  ssl_passphrase_command: `echo ${SECRET}-passphrase-${suffix}`,
  archive_command: `true -u me:${SECRET}-argument-${suffix} %p`,
});

export const HBA_RULE = `host nothing nobody 127.0.0.1/32 ldap ldapserver=127.0.0.1 ldapbasedn=a ldapbinddn=b ldapbindpasswd="a ${SECRET}-ldap"`;
