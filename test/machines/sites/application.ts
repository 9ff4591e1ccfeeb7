/** An application that inserts its argument through tenure-client. The test runs it in a machine's network. */
import { createCluster } from '../../../src/client/index.ts';

const [hosts = '', note] = process.argv.slice(2);
const db = createCluster({ hosts, database: 'postgres', ssl: { rejectUnauthorized: false } });
await db.query('INSERT INTO t VALUES ($1)', [note]).finally(() => db.close());
