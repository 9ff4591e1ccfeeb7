/** What the source still has although the cluster has dropped or detached it. Logical replication carries neither. */
import type { Connection } from '../connection.ts';
import { contentKey } from '../contents.ts';
import { IMPORTED, quotedColumn } from '../tables.ts';

interface Relation {
  readonly name: string;
  /** The partitioned table or the inheritance parents that show its rows. */
  readonly parents: readonly string[];
}

export interface Leftovers {
  /** A clause for each table that is part of another on one side only, so that the other's rows differ. */
  readonly misplaced: readonly string[];
  /** The tables that only the source has. */
  readonly sourceOnly: readonly string[];
}

const RELATIONS = `SELECT json_build_object('name', c.oid::regclass::text,
    'parents', ARRAY(SELECT inhparent::regclass::text FROM pg_inherits WHERE inhrelid = c.oid))
  FROM ${IMPORTED} AND config.id IS NULL AND relkind IN ('r', 'p') ORDER BY c.oid::regclass::text`;

/** @param excluded the `contentKey` of each relation that the import left out */
export async function findLeftovers(
  source: Connection,
  copy: Connection,
  excluded: readonly string[],
): Promise<Leftovers> {
  const relationsOf = async (side: Connection): Promise<Map<string, Relation['parents']>> => {
    const rows = (await quotedColumn(side, RELATIONS, [[]])).map(
      (row) => JSON.parse(row) as Relation,
    );
    const imported = rows.filter(({ name }) => !excluded.includes(contentKey(name)));
    return new Map(imported.map(({ name, parents }) => [name, parents]));
  };
  const [inSource, inCluster] = [await relationsOf(source), await relationsOf(copy)];
  return {
    misplaced: [
      ...partsOnlyIn('source', inSource, inCluster),
      ...partsOnlyIn('cluster', inCluster, inSource),
    ],
    sourceOnly: [...inSource.keys()].filter((name) => !inCluster.has(name)),
  };
}

type Parents = ReadonlyMap<string, Relation['parents']>;

function* partsOnlyIn(side: string, here: Parents, there: Parents): Generator<string> {
  for (const [name, parents] of here)
    for (const parent of parents)
      if (there.has(parent) && !there.get(name)?.includes(parent))
        yield `only in the ${side}, ${name} is a part of ${parent}`;
}
