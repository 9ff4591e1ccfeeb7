/**
 * Runs a command, and manages disks for it on request. Only root can mount an ext4, and a lab never runs as root.
 * Each disk is a loop device on an image that this process has made, and no request can name any other.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chmod, mkdtemp, readdir, realpath, rm, stat } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { messageOf } from '../../src/base/errors.ts';
import { DISK_SIZE } from '../../test/support/lab/own-disk.ts';
import { run } from '../../test/support/lab/run.ts';

/** The host keeps its power, so the disk needs no barriers. */
const OPTIONS = 'loop,nobarrier,nosuid,nodev';

const work = await realpath(await mkdtemp(join(tmpdir(), 'tenure-disks.')));
/** By mount point. */
const images = new Map<string, string>();

function imageOf(folder: string): string {
  const image = images.get(folder);
  if (image === undefined) throw new Error(`${folder} is none of this run's disks`);
  return image;
}

const mount = (folder: string): Promise<string> =>
  run(['mount', '-o', OPTIONS, imageOf(folder), folder]);

const ACTIONS: Readonly<Record<string, (folder: string) => Promise<void>>> = {
  async '/create'(folder) {
    const { uid, gid } = await stat(folder);
    if (uid === 0 || (await readdir(folder)).length > 0)
      throw new Error(`${folder} must be an empty folder of the tests' user`);
    const image = join(work, `${randomUUID()}.img`);
    await run(['mkfs.ext4', '-q', '-m', '0', '-E', `root_owner=${uid}:${gid}`, image, DISK_SIZE]);
    images.set(folder, image);
    await mount(folder);
  },
  async '/lose-power'(folder) {
    await run(['perl', join(import.meta.dirname, 'drop-unsynced.pl'), imageOf(folder), folder]);
    await run(['umount', folder]);
    await mount(folder);
  },
  async '/remove'(folder) {
    const image = imageOf(folder);
    images.delete(folder);
    await run(['umount', '--lazy', folder]);
    await rm(image);
  },
};

const server = createServer(async (request, response) => {
  try {
    const action = ACTIONS[request.url ?? ''];
    if (action === undefined) throw new Error(`there is no action ${request.url}`);
    await action(await realpath(await text(request)));
    response.end();
  } catch (error) {
    response.writeHead(500).end(messageOf(error));
  }
});
// Other users cannot list the folder, so only the command knows the socket's name.
const socket = join(work, randomUUID().slice(0, 18));
await once(server.listen({ path: socket, writableAll: true }), 'listening');
await chmod(work, 0o711);

const [file = '', ...args] = process.argv.slice(2);
const env = { ...process.env, TENURE_LAB_DISKS: socket };
const command = spawn(file, args, { stdio: 'inherit', env });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.on(signal, () => command.kill(signal));
const [code] = await once(command, 'exit').finally(() => rm(work, { recursive: true }));
process.exit(code ?? 1);
