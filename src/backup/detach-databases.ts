/** Disables the objects in a restored copy that would act on its source, and keeps the SQL that enables them again. */
import { hostname, networkInterfaces } from 'node:os';
import {
  type CopyFacts,
  disableOutbound,
  outboundText,
  type Query,
} from '../postgres/sql/outbound.ts';
import type { Connect } from './isolated-server.ts';
import { QUERY_MS } from './recover.ts';
import type { RestoreReport } from './restore-report.ts';

export interface DetachRequest {
  /** A database that accepts connections. */
  readonly database: string;
  readonly port: number;
  /** The source's parameters. */
  readonly before: Readonly<Record<string, string>>;
}

export async function detachDatabases(
  connect: Connect,
  { database: first, port, before }: DetachRequest,
  report: RestoreReport,
): Promise<void> {
  // A limit of -2 marks a database whose DROP was interrupted.
  const sql =
    'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1';
  const rows = await connect(first, (session) => session.query(sql, QUERY_MS));
  const databases = rows.map(({ datname }) => String(datname));
  const facts: CopyFacts = {
    sourceHosts: [...(before.listen_addresses ?? '').split(/\s*,\s*/), ...ownAddresses()],
    sourcePorts: [Number(before.port ?? 5432)],
    databases,
    copyPort: port,
  };
  for (const database of databases) {
    const statements = await connect(database, (session) =>
      detachDatabase((text) => session.query(text, QUERY_MS), database, facts, report),
    );
    if (statements.length > 0)
      report.keep('enable.sql', `${connectLine(database)}\n${statements.join('\n')}\n\n`);
  }
}

/** The source may run on this machine. */
function ownAddresses(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((one) => one ?? []);
  return [hostname(), ...all.map(({ address }) => address)];
}

/** A URI, because psql's own quoting cannot hold every name. */
function connectLine(database: string): string {
  return `\\connect -reuse-previous=on "postgresql:///${encodeURIComponent(database)}"`;
}

async function detachDatabase(
  query: Query,
  database: string,
  facts: CopyFacts,
  report: RestoreReport,
): Promise<string[]> {
  // These fire in spite of session_replication_role, and their functions can connect to other servers.
  const triggers = await query(`SELECT 'ALTER EVENT TRIGGER ' || quote_ident(evtname) AS alter,
    CASE evtenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END AS mode
    FROM pg_event_trigger WHERE evtenabled IN ('A', 'R')`);
  for (const { alter } of triggers) await query(`${alter} DISABLE`);
  const statements = await detachSubscriptions(query, database, report);
  for (const found of await disableOutbound(query, facts)) {
    report.say(outboundText(found, database));
    if (found.sql !== null) statements.push(`${found.sql.enable};`);
  }
  for (const { alter, mode } of triggers) await query(`${alter} ENABLE ${mode}`);
  return statements;
}

/** Without its slot name, dropping a subscription cannot drop the source's slot on the publisher. */
async function detachSubscriptions(
  query: Query,
  database: string,
  report: RestoreReport,
): Promise<string[]> {
  const rows = await query(`SELECT quote_ident(subname) AS name, subslotname AS slot,
      quote_literal(subslotname) AS literal, subenabled
    FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() ORDER BY 1`);
  const statements: string[] = [];
  for (const { name, slot, literal, subenabled } of rows) {
    const alter = `ALTER SUBSCRIPTION ${name}`;
    await query(`${alter} DISABLE`);
    await query(`${alter} SET (slot_name = NONE)`);
    report.say(
      `Subscription ${name} in database ${database} is disabled; its slot was ${slot ?? 'NONE'}.`,
    );
    if (!slot) continue;
    // Resuming would silently skip what the source applied after the target, so it is the operator's decision.
    const resume = [`${alter} SET (slot_name = ${literal});`];
    if (subenabled === 't') resume.push(`${alter} ENABLE;`);
    statements.push(
      '-- The publisher does not resend what the source received after the recovery target.',
      ...resume.map((line) => line.replace(/^/gm, '-- ')),
    );
  }
  return statements;
}
