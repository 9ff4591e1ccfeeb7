/** Notices that a package upgrade has replaced the running server's program or one of its libraries. */
import type { Stats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { throttled } from '../../base/background.ts';
import { replacedFilesOf } from '../../base/replaced-files.ts';
import { type Binaries, isOutdated } from '../../core/model/binaries.ts';
import { run } from '../exec/run.ts';
import type { Parts } from '../parts.ts';

const CHECK_EVERY_MS = 250;
const VERSION_MS = 30_000;
/** A program that does not run may only lack a library that is still being installed. */
const RETRY_MS = 30_000;

interface Server {
  readonly pid: number;
  /** server_version_num */
  readonly version: number;
}

/** Checks in the background, one check at a time, so that the HA cycle never waits for the disk of the programs. */
export class InstalledBinaries {
  readonly #parts: Pick<Parts, 'clock' | 'tools'>;
  readonly #wake: (why: string) => void;
  /** A check fails if the postmaster has exited. */
  readonly #checkSoon: (server: Server) => void;
  #result: { readonly pid: number; readonly binaries: Binaries } | null = null;
  /** Finding the program blocks the event loop, so it is done once for each postmaster. */
  #program: { readonly pid: number; readonly path: string } | null = null;
  /** The answer of `postgres -V`, and the file that gave it. */
  #asked: { readonly file: string; readonly version: string | null; readonly at: number } | null =
    null;

  constructor(parts: Pick<Parts, 'clock' | 'tools'>, wake: (why: string) => void) {
    this.#parts = parts;
    this.#wake = wake;
    this.#checkSoon = throttled(parts.clock, CHECK_EVERY_MS, (server) => this.#check(server));
  }

  /** Starts a check and returns the result of the previous one. Undefined: not known yet. */
  latest(server: Server): Binaries | undefined {
    this.#checkSoon(server);
    return this.#result?.pid === server.pid ? this.#result.binaries : undefined;
  }

  async #check(server: Server): Promise<void> {
    const { pid, version } = server;
    const before = JSON.stringify(this.#result?.binaries);
    const running = `${Math.floor(version / 10_000)}.${version % 10_000}`;
    const installed = await this.#installedVersion(server, running).catch(() => {
      this.#program = null;
      return null;
    });
    const binaries = { running, installed, replaced: await replacedFilesOf(pid) };
    this.#result = { pid, binaries };
    if (isOutdated(binaries) && JSON.stringify(binaries) !== before)
      this.#wake("PostgreSQL's installed files have changed");
  }

  async #installedVersion({ pid, version }: Server, running: string): Promise<string | null> {
    const { clock, tools } = this.#parts;
    if (this.#program?.pid !== pid)
      this.#program = { pid, path: tools.find('postgres', Math.floor(version / 10_000)) };
    const { path } = this.#program;
    const [onDisk, loaded] = await Promise.all([
      stat(path),
      stat(`/proc/${pid}/exe`).catch(() => null),
    ]);
    // Not by ctime, which changes between the two calls if the file is being replaced.
    if (loaded?.dev === onDisk.dev && loaded.ino === onDisk.ino) return running;
    const file = identityOf(onDisk);
    const asked = this.#asked;
    if (asked?.file === file && (asked.version !== null || clock.now() - asked.at < RETRY_MS))
      return asked.version;
    this.#result = null;
    const { stdout } = await run({ file: path, args: ['-V'], clock, timeoutMs: VERSION_MS });
    const [, major, minor = '0'] = /\(PostgreSQL\) (\d+)(?:\.(\d+))?/.exec(stdout) ?? [];
    this.#asked = { file, version: major ? `${major}.${minor}` : null, at: clock.now() };
    return this.#asked.version;
  }
}

function identityOf({ dev, ino, size, ctimeMs }: Stats): string {
  return `${dev} ${ino} ${size} ${ctimeMs}`;
}
