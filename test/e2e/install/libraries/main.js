/** Runs the recipes of docs/guide/client.md, which the test writes beside this file, as it is told over IPC. */
import { pool } from './pool.js';

const recipes = {};
for (const name of process.argv.slice(2)) recipes[name] = await import(`./${name}.js`);

/** Drizzle wraps an error as `cause`, and TypeORM as `driverError`. */
function describe(error) {
  const inner = error.driverError ?? error.cause ?? {};
  const code = [error.code, inner.code].find(Boolean);
  return code ?? String(error);
}

process.on('message', async ({ library, items }) => {
  const outcome = await recipes[library].placeOrder(items).then(() => 'committed', describe);
  process.send({ id: items[0], outcome });
});
pool.on('primaryLost', () => process.send({ id: 'primaryLost', outcome: 'seen' }));
process.on('disconnect', () => void pool.end());
process.send({ id: 'ready', outcome: 'seen' });
