/** Preloaded into a daemon: while the file $SLOW_WHILE exists, its fsyncs are slow. */
import { existsSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';

const handle = await open(import.meta.filename);
const prototype = Object.getPrototypeOf(handle);
await handle.close();
const { sync } = prototype;
prototype.sync = async function () {
  if (existsSync(process.env.SLOW_WHILE)) await setTimeout(2500);
  return await sync.call(this);
};
