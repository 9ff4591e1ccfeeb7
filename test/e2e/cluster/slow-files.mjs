/** Preloaded into a daemon: while the file $SLOW_WHILE exists, each read of postgresql.conf exceeds the first timeout of a step. */
import { existsSync, promises } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { setTimeout } from 'node:timers/promises';

const { readFile } = promises;
promises.readFile = async (path, ...rest) => {
  if (String(path).endsWith('/postgresql.conf') && existsSync(process.env.SLOW_WHILE))
    await setTimeout(5200);
  return await readFile(path, ...rest);
};
syncBuiltinESMExports();
