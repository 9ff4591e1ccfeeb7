/** Prints what a cursor and two streams read through pool.query(), which has a single connection. */
import { text } from 'node:stream/consumers';
import { to as copyTo } from 'pg-copy-streams';
import Cursor from 'pg-cursor';
import QueryStream from 'pg-query-stream';
import { pool } from './pool.js';

const SQL = 'SELECT generate_series(1, 3) AS n';
pool.options.max = 1;

async function run(submittable, read) {
  const [, result] = await Promise.all([pool.query(submittable), read(submittable)]);
  return result;
}

const cursor = await run(new Cursor(SQL), (rows) => rows.read(10));
const stream = await run(new QueryStream(SQL), (rows) => rows.toArray());
const copy = await run(copyTo(`COPY (${SQL}) TO STDOUT`), text);
process.stdout.write(JSON.stringify({ cursor, stream, copy, idle: pool.idleCount }));
await pool.end();
