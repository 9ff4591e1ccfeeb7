/** Generates docs/reference/versions.md. */
import {
  BEHAVIORS,
  POSTGRES_VERSIONS,
  PROGRAMS,
  type VersionRange,
} from '../../src/base/program-versions.ts';

const rows = (all: readonly (readonly (string | number)[])[]): string =>
  all.map((cells) => `| ${cells.join(' | ')} |`).join('\n');

const rangeText = ({ from, before }: VersionRange): string =>
  [from && `from ${from}`, before && `before ${before}`].filter(Boolean).join(', ');

export function versionsMarkdown(): string {
  const postgres = POSTGRES_VERSIONS.map((one) => [one.major, one.testedBuild, one.pgbackrest]);
  const programs = Object.values(PROGRAMS).map((one) => [
    one.title,
    one.oldest,
    one.tested.join(', '),
  ]);
  const behaviors = Object.values(BEHAVIORS).map((one) => [
    PROGRAMS[one.program].title,
    one.ranges.map(rangeText).join('; '),
    one.text,
  ]);
  return `# Supported versions

<!-- Generated from src/base/program-versions.ts by \`npm run docs\`. -->

## PostgreSQL

\`init\` takes the version that \`--postgres-version\` names. Otherwise it takes a supported one in \`PATH\`, or the newest supported
one that is installed. \`join\` takes the cluster's.

| Version | Tested builds | First pgBackRest that supports it |
|---|---|---|
${rows(postgres)}

Before an upgrade to 19, read [what it changes](../guide/major-upgrade.md#postgresql-19).

## Other programs

\`init\` and \`join\` refuse a program that is too old.

| Program | Oldest | Tested |
|---|---|---|
${rows(programs)}

## Differences between versions

| Program | Versions | Behavior |
|---|---|---|
${rows(behaviors)}

[PgBouncer](../guide/pgbouncer.md) lists the settings that depend on its version.
`;
}
