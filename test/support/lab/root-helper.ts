/** Requests to scripts/env/disks.ts, which keeps root while a lab runs as another user. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';

const socketPath = process.env.TENURE_LAB_DISKS;

export const HAS_ROOT_HELPER = socketPath !== undefined;

export async function askRoot(path: string, body: object): Promise<void> {
  if (socketPath === undefined)
    throw new Error(`${path} needs root: run the command under scripts/env/disks.sh`);
  const sent = request({ socketPath, path, method: 'POST', agent: false });
  sent.end(JSON.stringify(body));
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const why = await text(response);
  if (response.statusCode !== 200) throw new Error(why);
}
