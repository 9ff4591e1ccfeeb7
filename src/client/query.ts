/** The arguments and the execution of query() and read(). */
import type { QueryConfig, QueryResult, Submittable } from 'pg';
import { type Connection, rethrowWithCaller } from './connection.ts';
import { isObject, type Rules, validate } from './validation.ts';

export interface Statement {
  readonly query: string | QueryConfig;
  readonly values: unknown;
}

export function isSubmittable(query: unknown): query is Submittable {
  return isObject(query) && typeof query.submit === 'function';
}

/** Options can follow the values, take their place, or be part of a query config object. */
export function parseCall<Options>(
  where: string,
  rules: Rules,
  query: string | QueryConfig,
  second: unknown,
  third: unknown,
): Statement & { readonly options: Options | undefined } {
  if (typeof second === 'function' || typeof third === 'function') {
    throw new TypeError(`${where}: callbacks are not supported; use the returned promise`);
  }
  const skipsValues = third === undefined && isObject(second);
  const values = skipsValues ? undefined : (second ?? undefined);
  let options = skipsValues ? second : third;
  if (values !== undefined && !Array.isArray(values))
    throw new TypeError(`${where}: values must be an array`);
  if (options !== undefined) validate(where, options, rules);
  if (typeof query !== 'string') {
    if (isSubmittable(query)) throw new TypeError(`${where}: cursors and streams need getClient()`);
    if (!isObject(query) || typeof (query.text ?? query.name) !== 'string') {
      throw new TypeError(`${where}: the query must be a string or an object with text or name`);
    }
    for (const name in rules) {
      if (query[name] === undefined) continue;
      options = { [name]: query[name], ...(options as object | undefined) };
      validate(where, options, rules);
    }
  }
  return { query, values, options: options as Options | undefined };
}

export async function runStatement(
  connection: Connection,
  { query, values }: Statement,
): Promise<QueryResult> {
  let result: QueryResult;
  try {
    result = await connection.run(query, values);
  } catch (error) {
    rethrowWithCaller(error as Error);
  }
  return unlessInTransaction(connection, result);
}

/** Runs a pg.Query, a cursor or a stream to its end. Only a pg.Query has a result. */
export async function runSubmittable(connection: Connection, query: Submittable): Promise<unknown> {
  let finish: (error?: Error | null, result?: unknown) => void = () => {};
  const finished = new Promise((resolve, reject) => {
    finish = (error, result) => (error ? reject(error) : resolve(result));
  });
  // A cursor never calls back.
  connection.on('drain', finish).on('error', finish);
  try {
    connection.query(query, finish);
    return unlessInTransaction(connection, await finished);
  } catch (error) {
    connection.destroy('a submittable query failed');
    throw error;
  } finally {
    connection.off('drain', finish).off('error', finish);
  }
}

function unlessInTransaction<T>(connection: Connection, result: T): T {
  if (!connection.inTransaction) return result;
  throw new TypeError(
    'the query left a transaction open, which was rolled back; use transaction() or getClient()',
  );
}
