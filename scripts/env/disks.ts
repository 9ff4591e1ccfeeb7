/**
 * Runs a command, and manages disks and limits for it on request. Only root can mount an ext4 or make a cgroup, and a
 * lab never runs as root. Each disk is a loop device on an image that this process has made, and no request can name any other.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { realpathSync } from 'node:fs';
import { chmod, mkdtemp, readdir, realpath, rm, stat } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { z } from 'zod';
import { messageOf } from '../../src/base/errors.ts';
import { DISK_SIZE } from '../../test/support/lab/own-disk.ts';
import { run } from '../../test/support/lab/run.ts';
import { RunCgroups } from './run-cgroups.ts';

/** The host keeps its power, so the disk needs no barriers. */
const OPTIONS = 'loop,nobarrier,nosuid,nodev';

const work = await realpath(await mkdtemp(join(tmpdir(), 'tenure-disks.')));
/** By mount point. */
const images = new Map<string, string>();
/** The writes per second of the slow disks, by mount point. */
const writeLimits = new Map<string, number>();
const cgroups = RunCgroups.enter();

const Disk = z.object({ folder: z.string().transform((folder) => realpathSync(folder)) });
const WriteLimit = Disk.extend({ perSecond: z.int().positive().nullable() });
const CpuLimitName = z.object({ name: z.string().regex(/^[\d-]+$/) });
const CpuLimit = CpuLimitName.extend({ pids: z.array(z.int()), cores: z.number().min(0.01) });

function limits(): RunCgroups {
  if (cgroups === null) throw new Error('limits need writable cgroups of version 1');
  return cgroups;
}

function imageOf(folder: string): string {
  const image = images.get(folder);
  if (image === undefined) throw new Error(`${folder} is none of this run's disks`);
  return image;
}

const mount = (folder: string): Promise<string> =>
  run(['mount', '-o', OPTIONS, imageOf(folder), folder]);

/** A limit belongs to the loop device, which another disk may get once this one is unmounted. */
async function limitDevice(folder: string, perSecond: number | null): Promise<void> {
  imageOf(folder);
  limits().limitWrites((await run(['mountpoint', '--fs-devno', folder])).trim(), perSecond);
}

const ACTIONS: Readonly<Record<string, (body: unknown) => Promise<void> | void>> = {
  async '/create'(body) {
    const { folder } = Disk.parse(body);
    const { uid, gid } = await stat(folder);
    if (uid === 0 || (await readdir(folder)).length > 0)
      throw new Error(`${folder} must be an empty folder of the tests' user`);
    const image = join(work, `${randomUUID()}.img`);
    await run(['mkfs.ext4', '-q', '-m', '0', '-E', `root_owner=${uid}:${gid}`, image, DISK_SIZE]);
    images.set(folder, image);
    await mount(folder);
  },
  async '/lose-power'(body) {
    const { folder } = Disk.parse(body);
    const perSecond = writeLimits.get(folder);
    await run(['perl', join(import.meta.dirname, 'drop-unsynced.pl'), imageOf(folder), folder]);
    if (perSecond) await limitDevice(folder, null);
    await run(['umount', folder]);
    await mount(folder);
    if (perSecond) await limitDevice(folder, perSecond);
  },
  async '/remove'(body) {
    const { folder } = Disk.parse(body);
    const image = imageOf(folder);
    if (writeLimits.delete(folder)) await limitDevice(folder, null);
    images.delete(folder);
    await run(['umount', '--lazy', folder]);
    await rm(image);
  },
  async '/limit-writes'(body) {
    const { folder, perSecond } = WriteLimit.parse(body);
    await limitDevice(folder, perSecond);
    if (perSecond === null) writeLimits.delete(folder);
    else writeLimits.set(folder, perSecond);
  },
  '/limit-cpu'(body) {
    const { name, pids, cores } = CpuLimit.parse(body);
    limits().limitCpu(name, pids, cores);
  },
  '/release-cpu': (body) => limits().releaseCpu(CpuLimitName.parse(body).name),
};

const server = createServer(async (request, response) => {
  try {
    const action = ACTIONS[request.url ?? ''];
    if (action === undefined) throw new Error(`there is no action ${request.url}`);
    await action(await json(request));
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
const env = {
  ...process.env,
  TENURE_LAB_DISKS: socket,
  ...(cgroups && { TENURE_LAB_LIMITS: '1' }),
};
const command = spawn(file, args, { stdio: 'inherit', env });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.on(signal, () => command.kill(signal));
const [code] = await once(command, 'exit').finally(async () => {
  await rm(work, { recursive: true });
  await cgroups?.remove().catch((error: unknown) => console.error(messageOf(error)));
});
process.exit(code ?? 1);
