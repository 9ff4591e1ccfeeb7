/**
 * A daemon whose disk is too small. small-disk.real.test.ts runs it in its own mount namespace, where it can
 * create small disks. Prints one JSON object.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import type { Upstream } from '../../../src/core/model/model.ts';
import type { LocalPostgresOptions } from '../../../src/postgres/options.ts';
import { renameProblems } from '../../../src/replacement/inspect.ts';
import { waitFor } from '../../support/lab/index.ts';
import { type Node, never, noProgress, PostgresLab, settings, streaming } from '../lab.ts';

const upstream = JSON.parse(process.argv[2] ?? '') as Upstream;
const lab = new PostgresLab();
const disk = join(lab.folder, 'disk');
const filler = join(disk, 'filler');

/** Leaves `megabytes` free. */
function fill(megabytes: number): void {
  const file = openSync(filler, 'w');
  const piece = Buffer.alloc(1024 * 1024);
  const free = (): number => {
    const { bavail, bsize } = statfsSync(disk);
    return bavail * bsize;
  };
  try {
    while (free() > (megabytes + 1) * piece.length) writeSync(file, piece);
    if (megabytes === 0) for (;;) writeSync(file, piece.subarray(0, 4096));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  } finally {
    closeSync(file);
  }
}

const messageOf = (error: unknown): string => (error as Error).message;

async function look(node: Node): Promise<unknown> {
  const { dataDirectory, interrupted, incarnation } = await node.postgres.observe({
    searchWalEnd: false,
  });
  return { kind: dataDirectory.kind, interrupted, incarnation };
}

async function stop(node: Node): Promise<void> {
  await node.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
}

async function startAndStream(node: Node): Promise<void> {
  await node.postgres.start('standby', upstream, 20_000, noProgress, never);
  await streaming(node);
}

/** Waits for a server to exit for lack of space. */
async function ended(node: Node): Promise<void> {
  await waitFor('the end of the server that had no room', 60_000, async () => {
    const { postmaster } = await node.postgres.observe({ searchWalEnd: false });
    return postmaster.kind === 'none';
  });
}

/** Free pages come and go as files are replaced, so the disk also gets no inode for postmaster.pid. */
async function startWithoutRoom(node: Node): Promise<string> {
  const fillAtLast = (phase: string): void => {
    if (phase !== 'starting') return;
    fill(0);
    const { files, ffree } = statfsSync(disk);
    remount(`nr_inodes=${files - ffree}`);
  };
  rmSync(filler);
  const said = await node.postgres
    .start('standby', upstream, 20_000, fillAtLast, never)
    .then(() => 'done', messageOf);
  remount('nr_inodes=100000');
  rmSync(filler);
  await node.postgres.stop('immediate', { becomeStandby: true, timeoutMs: 20_000 });
  return said;
}

function remount(option: string): void {
  execFileSync('mount', ['-o', `remount,${option}`, disk]);
}

async function node(name: string, more: Partial<LocalPostgresOptions>): Promise<Node> {
  const made = await lab.node(name, more);
  await made.postgres.configure(settings());
  await made.postgres.clone(upstream, noProgress, never);
  await startAndStream(made);
  return made;
}

/** A data directory in the lower layer of an overlayfs, as in a committed container, cannot be renamed. */
async function inLowerLayer(): Promise<unknown> {
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=400m,mode=0700', 'tmpfs', disk]);
  const [lower = '', upper, work] = ['lower', 'upper', 'work'].map((name) => join(disk, name));
  for (const name of ['lower', 'upper', 'work']) mkdirSync(join(disk, name));
  const dataDir = join(lower, 'data');
  const layered = await node('layered', { dataDir });
  await stop(layered);
  writeFileSync(join(dataDir, 'base', 'old'), '');
  const layers = `lowerdir=${lower},upperdir=${upper},workdir=${work},userxattr`;
  execFileSync('mount', ['-t', 'overlay', '-o', layers, 'overlay', lower]);
  const refusals = await renameProblems(dataDir, []);
  const cloned = await layered.postgres
    .clone(upstream, noProgress, never)
    .then(() => 'done', messageOf);
  const started = await startAndStream(layered).then(() => 'done', messageOf);
  await stop(layered);
  return { refusals, cloned, started, old: existsSync(join(dataDir, 'base', 'old')) };
}

async function story(): Promise<unknown> {
  mkdirSync(disk);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=44m,mode=0700', 'tmpfs', disk]);
  // Room for one copy (24 MB, later 36) and no more.
  const one = await node('small', { dataDir: join(disk, 'data') });
  await stop(one);
  await one.postgres.clone(upstream, noProgress, never);
  const inPlace = one.said.filter((line) => /not enough free space for a copy/.test(line)).length;
  await startAndStream(one);
  await stop(one);

  // There is no room even for the clone's marker.
  fill(0);
  const before = await look(one);
  const unmarked = await one.postgres
    .clone(upstream, noProgress, never)
    .then(() => 'done', messageOf);
  const untouched = await look(one);
  rmSync(filler);
  await startAndStream(one);
  await stop(one);

  // The old data is deleted for a larger copy that does not fit. A later clone repairs that.
  const rows = "SELECT repeat('x', 1000) FROM generate_series(1, 10500)";
  await lab.ask({ ...one, port: upstream.port }, `CREATE TABLE big AS ${rows}`);
  fill(4);
  const failed = await one.postgres
    .clone(upstream, noProgress, never)
    .then(() => 'done', messageOf);
  const pieces = await look(one);
  rmSync(filler, { force: true });
  await one.postgres.clone(upstream, noProgress, never);
  await startAndStream(one);
  const repaired = await look(one);

  // There is room neither for a new timeline's first segment nor for the files of a start.
  fill(0);
  const promotion = await one.postgres
    .promote(null, 20_000, async () => undefined)
    .then(() => 'done', messageOf);
  // The files that the server removes on exit would free space.
  await ended(one);
  const started = await startWithoutRoom(one);
  await startAndStream(one);
  await stop(one);
  // The daemon closes its files on that disk when it has seen the server stopped.
  await waitFor('an unused disk', 60_000, async () => {
    await look(one);
    return spawnSync('umount', [disk]).status === 0;
  });

  // The data directory is the mount point itself, as in a container.
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=44m,mode=0700', 'tmpfs', disk]);
  const two = await node('mounted', { dataDir: disk, stateDir: join(lab.folder, 'state') });
  await stop(two);
  const control = join(disk, 'global', 'pg_control');
  /** Whether the old cluster was whole while the new copy was made. */
  const clone = async (): Promise<boolean> => {
    let whole = false;
    const progress = (phase: string): void => {
      if (phase === 'checking the copy') whole = existsSync(control) && inside().length === 1;
    };
    await two.postgres.clone(upstream, progress, never);
    return whole;
  };
  const inside = (): string[] =>
    readdirSync(disk).filter((name) => /^(clone|old|rising)\./.test(name));
  const cramped = await clone();
  await startAndStream(two);
  await stop(two);
  remount('size=400m');
  const roomy = await clone();
  const left = inside();
  await startAndStream(two);
  const mounted = readFileSync('/proc/self/mountinfo', 'utf8').includes(` ${disk} `);
  const beside = readdirSync(join(lab.folder, 'state')).filter((name) =>
    /^(clone|old)\./.test(name),
  );
  await stop(two);
  const layered = await inLowerLayer();
  const clones = { inPlace, before, unmarked, untouched, failed, pieces, repaired };
  return { ...clones, promotion, started, mounted, beside, cramped, roomy, left, layered };
}

try {
  process.stdout.write(JSON.stringify(await story()));
} finally {
  await lab.close().catch(() => undefined);
}
