/** What would keep this daemon or its PostgreSQL from starting again, and which of its secrets every user can read. */
import { readFile } from 'node:fs/promises';
import { attempt } from '../base/attempt.ts';
import { isImage } from '../base/container.ts';
import { messageOf } from '../base/errors.ts';
import { SingleFlight } from '../base/single-flight.ts';
import { currentUserName } from '../base/users/account.ts';
import { isReadableByAll } from '../base/users/exposure.ts';
import {
  type Config,
  ConfigError,
  lastGood,
  loadConfig,
  postgresOptions,
  readTls,
  secretsOf,
} from '../config/index.ts';
import type { Known } from '../core/model/known.ts';
import { NextStart } from '../postgres/diagnostics/next-start.ts';
import type { Parts } from '../postgres/parts.ts';
import { readUsers } from '../postgres/sql/encryption.ts';
import type { ExposedSecret, FileFacts, StartObstacle } from '../protocol/files.ts';

/** Below the time for which `tenurectl doctor` waits. */
const LIMIT_MS = 4500;

export interface FileSources {
  /** Undefined: the configuration comes from variables alone. */
  readonly configFile: string | undefined;
  readonly local: () => Config;
  readonly parts: Parts;
  /** While PostgreSQL is stopped or its data are being replaced, other findings say so. */
  readonly isRunning: () => boolean;
  /** The programs without which the daemon refuses to start. */
  readonly missingTools: () => Promise<readonly string[]>;
}

export class DaemonFiles {
  readonly #sources: FileSources;
  readonly #nextStart: NextStart;
  readonly #reading = new SingleFlight(() => this.#read());

  constructor(sources: FileSources) {
    this.#sources = sources;
    this.#nextStart = new NextStart(sources.parts);
  }

  /** Never rejects. Callers share a read that has not ended, so that a hung disk blocks only one. */
  read(): Promise<Known<FileFacts>> {
    return attempt(this.#sources.parts.clock, LIMIT_MS, 'the files', this.#reading.run());
  }

  async #read(): Promise<FileFacts> {
    const { configFile, local, isRunning, missingTools } = this.#sources;
    const obstacles = configObstacles(configFile, local());
    const missing = isRunning() ? await missingTools() : [];
    for (const problem of missing.slice(0, 1))
      obstacles.push({
        kind: 'other',
        subject: 'programs',
        problem,
        advice: "install PostgreSQL's packages again",
      });
    const ofServer = isRunning() && missing.length === 0 ? await this.#nextStart.obstacles() : [];
    // A rewind or a clone may have begun meanwhile.
    if (isRunning()) obstacles.push(...ofServer);
    return { user: currentUserName(), obstacles, exposed: await this.#exposed() };
  }

  async #exposed(): Promise<ExposedSecret[]> {
    // A container has no other users, and Kubernetes mounts its secrets with mode 644.
    if (isImage()) return [];
    const { configFile, local, parts } = this.#sources;
    const config = local();
    const { restapi, ctl, etcd3, tenure } = config;
    const { superuser, replication, rewind } = postgresOptions(config);
    const text = configFile ? await readFile(configFile, 'utf8').catch(() => '') : '';
    const files = [
      secretsOf(config).some((secret) => text.includes(secret)) && configFile,
      ...[restapi.keyfile, ctl.keyfile, etcd3.key, tenure.read_only_api?.keyfile],
      ...[superuser, replication, rewind].map((user) => user?.sslkey),
      ...[parts.options.pgpassPath, await this.#nextStart.keyFile()],
    ];
    const exposed: ExposedSecret[] = [];
    for (const path of new Set(files.filter((file) => typeof file === 'string')))
      if (await isReadableByAll(path)) exposed.push({ path });
    return exposed;
  }
}

/** Reads the configuration and its certificates as a start does. */
function configObstacles(file: string | undefined, running: Config): StartObstacle[] {
  const found: StartObstacle[] = [];
  let config = running;
  try {
    config = loadConfig(file, process.env).config;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    found.push({
      kind: lastGood(file, process.env) === null ? 'other' : 'last-good',
      subject: file ?? 'configuration',
      problem: `the configuration cannot be used: ${error.message.replace(/\s+/g, ' ')}`,
      advice: 'correct it, and check it with tenure --validate-config',
    });
  }
  try {
    readTls(config);
    readUsers(postgresOptions(config));
  } catch (error) {
    found.push({
      kind: 'trial',
      subject: 'daemon',
      problem: messageOf(error).replace(/\s+/g, ' '),
      advice: "restore that file, readable for the daemon's user",
    });
  }
  return found;
}
