/**
 * Triggers, rules and event triggers set to ENABLE ALWAYS or ENABLE REPLICA. The import's sessions and
 * its subscription would fire them for rows whose effects are copied from the source too.
 */
import type { Connection } from './connection.ts';

/** The catalog's OID, the object's OID and the mode. ASCII, so that the marker can hold it. */
export type Trigger = `${number}/${number}/${'A' | 'R'}`;

const TRIGGERS = `(
  SELECT tableoid, oid, tgrelid, tgenabled, 'TRIGGER', tgname FROM pg_trigger
  UNION ALL SELECT tableoid, oid, ev_class, ev_enabled, 'RULE', rulename FROM pg_rewrite
  UNION ALL SELECT tableoid, oid, NULL, evtenabled, NULL, evtname FROM pg_event_trigger
) t (class, id, relation, mode, kind, name)`;

/** @param tables OIDs; default: all */
export async function firingTriggers(
  copy: Connection,
  tables?: readonly string[],
): Promise<Trigger[]> {
  return (await copy.column(
    `SELECT concat_ws('/', class, id, mode) FROM ${TRIGGERS} WHERE mode IN ('A', 'R')
       AND coalesce(relation = ANY ($1::oid[]), true)`,
    [tables ?? null],
  )) as Trigger[];
}

/** Event triggers are disabled first and enabled last, because ALTER TABLE fires them. */
export async function setTriggers(
  copy: Connection,
  triggers: readonly Trigger[],
  state: 'enabled' | 'disabled',
): Promise<void> {
  if (triggers.length === 0) return;
  const statements = await copy.column(
    `SELECT CASE WHEN relation IS NULL THEN format('ALTER EVENT TRIGGER %I %s', name, action)
         ELSE format('ALTER TABLE ONLY %s %s %s %I', relation::regclass, action, kind, name) END
       FROM ${TRIGGERS} JOIN unnest($1::text[]) saved ON left(saved, -2) = concat_ws('/', class, id),
         LATERAL (SELECT CASE WHEN NOT $2 THEN 'DISABLE'
           WHEN saved LIKE '%A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END) a (action)
      ORDER BY (relation IS NULL) = $2`,
    [triggers, state === 'enabled'],
  );
  for (const statement of statements) await copy.query(statement);
}
