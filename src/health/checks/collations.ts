/** Whether all members sort text as the indexes were built. */
import { VERSION_MARKS } from '../../core/model/collations.ts';
import type { CollationFacts, NamedCollationFacts } from '../../protocol/diagnostics.ts';
import {
  diagnosed,
  type Facts,
  type Finding,
  leaderOf,
  need,
  type Results,
  type Step,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { identifier, psql, tenurectl } from '../remedies.ts';

export const COLLATION_FINDINGS: FindingKinds = {
  'collation.library-differs': {},
  'collation.rebuilding': { stopsWrites: 'fail' },
  'collation.version-mismatch': {},
};

const IMPACT = 'If the sort order differs, indexes on text miss rows and admit duplicates.';

function impactOf(recorded: string): string {
  return recorded.endsWith(VERSION_MARKS.pending)
    ? 'Queries do without the indexes that are not rebuilt yet, and may miss rows that are in the wrong partition. The primary rebuilds the indexes by itself, and logs what it cannot repair.'
    : IMPACT;
}

function refusesClients(name: string): Finding {
  return {
    id: 'collation.rebuilding',
    severity: 'error',
    member: name,
    problem: `${name} refuses clients until it has rebuilt the unique indexes that other collations or text functions have built.`,
    impact: 'Applications cannot connect, and the standbys serve no reads.',
    remedy: [
      step(`Wait for the rebuild, which the log of ${name} shows.`),
      step(
        'Or, if you can accept missing rows and duplicates, run tenurectl edit-config -s tenure.use_outdated_indexes=true.',
      ),
    ],
  };
}

/** For the machines of `init` and `join`. Elsewhere, the statements are printed. */
function reindexStep(facts: Facts, leader: string): Step | null {
  if (facts.services === undefined) return null;
  return step(`On ${leader}, rebuild the affected indexes`, 'tenurectl reindex');
}

function installStep(facts: Facts, name: string, what: string): Step {
  const restart = tenurectl(facts, 'restart', [name]);
  return step(`Install ${what} on ${name}, then restart PostgreSQL`, restart);
}

function rebuildStep(facts: Facts, name: string, database: string): Step {
  const rebuild = [
    `REINDEX DATABASE ${identifier(database)}`,
    `ALTER DATABASE ${identifier(database)} REFRESH COLLATION VERSION`,
  ];
  return step(
    'Rebuild the indexes, which blocks queries on each table in turn',
    psql(facts, name, rebuild, database),
  );
}

export function* checkCollations(facts: Facts): Results {
  let reference: (CollationFacts & { readonly name: string }) | undefined;
  for (const member of yield* diagnosed(facts)) {
    const { name, collations, namedCollations, sortsDifferently } = member;
    if (member.rebuildsIndexes) yield refusesClients(name);
    const own = yield* need(name, collations);
    if (own === null) continue;
    if (name === leaderOf(facts))
      yield* checkNamed(facts, name, (yield* need(name, namedCollations)) ?? []);
    reference ??= { name, ...own };
    if (reference.name !== leaderOf(facts)) {
      // The primary may well have this standby's library, and the same mismatch.
      if (own.mismatches?.length || own.libc !== reference.libc || own.icu !== reference.icu)
        yield {
          member: name,
          reason: "its collation versions cannot be judged without the primary's",
        };
      continue;
    }
    const install = (what: string): Step => installStep(facts, name, what);
    const primary = reference;
    const differing = (['libc', 'icu'] as const).filter((one) => own[one] !== primary[one]);
    for (const library of differing)
      yield {
        id: 'collation.library-differs',
        subject: library,
        severity: 'warning',
        member: name,
        problem: `The ${library} collation version is ${own[library] ?? 'none'} on ${name} and ${reference[library] ?? 'none'} on ${reference.name}.`,
        impact: sortsDifferently
          ? `${name} gets no reads, and leads only as the last choice or on request. ${IMPACT}`
          : IMPACT,
        remedy: [
          install(`the ${library} version of ${reference.name}`),
          step('Or give all members the new version, as docs/guide/operating-system.md describes.'),
        ],
      };
    // The findings above name the cause, and no client reads these databases here.
    if (sortsDifferently && differing.length > 0) continue;
    if (own.mismatches === null)
      yield {
        member: null,
        reason: 'databases have no recorded collation version before PostgreSQL 15',
        permanent: true,
      };
    for (const { database, recorded, actual } of own.mismatches ?? []) {
      // Rebuilding the indexes on the primary also repairs the standbys that have its library.
      if (
        name !== reference.name &&
        reference.mismatches?.some((one) => one.database === database && one.actual === actual)
      )
        continue;
      yield {
        id: 'collation.version-mismatch',
        severity: 'error',
        member: name,
        subject: database,
        problem: `Database ${database} records collation version ${recorded}, but ${name} provides ${actual}.`,
        impact: impactOf(recorded),
        remedy: [
          name === leaderOf(facts)
            ? (reindexStep(facts, name) ?? rebuildStep(facts, name, database))
            : install("the primary's collation library"),
        ],
      };
    }
  }
}

function* checkNamed(facts: Facts, leader: string, mismatches: NamedCollationFacts): Results {
  for (const { database, name, recorded, actual, indexes } of mismatches) {
    const rebuild = [
      ...indexes.map((index) => `REINDEX INDEX ${index}`),
      `ALTER COLLATION ${name} REFRESH VERSION`,
    ];
    yield {
      id: 'collation.version-mismatch',
      severity: indexes.length > 0 ? 'error' : 'warning',
      member: leader,
      subject: `${database}.${name}`,
      problem: `The collation ${name} in database ${database} records version ${recorded}, but ${leader} provides ${actual}.`,
      impact: impactOf(recorded),
      remedy: [
        reindexStep(facts, leader) ??
          step(
            'Rebuild its indexes, which blocks queries on each table in turn',
            psql(facts, leader, rebuild, database),
          ),
      ],
    };
  }
}
