/** Preloaded into a daemon: while the file $SLOW_WHILE exists, its reads of the data directory and its fsyncs are slow. */
import { existsSync, promises } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { setTimeout } from 'node:timers/promises';

function delay(object, method, ms, applies = () => true) {
  const original = object[method];
  object[method] = async function (...args) {
    if (existsSync(process.env.SLOW_WHILE) && applies(...args)) await setTimeout(ms);
    return await original.apply(this, args);
  };
}

const handle = await promises.open(import.meta.filename);
delay(Object.getPrototypeOf(handle), 'sync', 2200);
await handle.close();
delay(promises, 'readdir', 1700, (path) => path.endsWith('/data'));
syncBuiltinESMExports();
