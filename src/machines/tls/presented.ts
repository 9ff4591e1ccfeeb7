/**
 * Confirms that PostgreSQL and PgBouncer present the certificate in server.pem, and reloads them until they do. A
 * reload can be lost, as when the daemon is down, and the former certificate would then stay in use until it expires.
 */
import { readFile } from 'node:fs/promises';
import type { Clock } from '../../base/clock.ts';
import { formerManages } from '../adoption/files.ts';
import { isPgBouncerOn } from '../pgbouncer/connection.ts';
import { readAssignments } from '../pgbouncer/ini.ts';
import { localSql } from '../postgres/sql.ts';
import type { Presented } from '../protocol.ts';
import { type Machine, readDocument, textAt } from '../settings.ts';
import { stampOf } from '../system/file-stamp.ts';
import { fingerprintOf } from './certificates.ts';
import { servedCertificate } from './served-certificate.ts';
import { holdsCompanyCertificate } from './server-certificate.ts';

/** The time that a reload gets to take effect. It doubles, because a server may be unable to load the file. */
const FIRST_PAUSE_MS = 2000;
const LAST_PAUSE_MS = 60_000;
/** The number of repeated reloads after which the former certificate is reported as a problem. */
const PATIENCE = 3;

type Server = keyof Presented['servers'];
type State = NonNullable<Presented['servers'][Server]>;

export class PresentedCertificate {
  /** Undefined: not checked yet. */
  status: Presented | undefined;
  readonly #clock: Clock;
  readonly #machine: Machine;
  readonly #requestReload: () => void;
  #stamp = '';
  #retry: { readonly count: number; readonly at: number } | null = null;

  constructor(clock: Clock, machine: Machine, requestReload: () => void) {
    this.#clock = clock;
    this.#machine = machine;
    this.#requestReload = requestReload;
  }

  get isWaiting(): boolean {
    return this.#retry !== null;
  }

  /** A server that has been seen with the right certificate is not asked again until a file changes. */
  async check(): Promise<void> {
    const { layout, witness } = this.#machine;
    // The former daemon of an adopted cluster takes no reload from this service.
    if (witness || formerManages(layout)) return;
    const stamp = stampOf([layout.serverCert, layout.tenure, layout.pgbouncer]);
    const known = stamp === this.#stamp ? this.status?.servers : undefined;
    const pem = await readFile(layout.serverCert, 'utf8');
    const fingerprint = fingerprintOf(pem);
    if (fingerprint !== this.status?.fingerprint) this.#retry = null;
    const servers: Presented['servers'] = {};
    const names: Server[] = isPgBouncerOn(layout) ? ['PostgreSQL', 'PgBouncer'] : ['PostgreSQL'];
    for (const name of names)
      servers[name] = known?.[name] === 'current' ? 'current' : await this.#look(name, fingerprint);
    this.#stamp = stamp;
    this.status = { fingerprint, isCompany: holdsCompanyCertificate(pem), servers };
    this.#repeatReload(names.filter((name) => servers[name] === 'former'));
  }

  async #look(server: Server, fingerprint: string): Promise<State> {
    const { address: host, ports } = this.#machine;
    const port = server === 'PostgreSQL' ? ports.postgres : ports.pgbouncer;
    const served = await servedCertificate({ host, port });
    if (served === null) return 'stopped';
    if (served === 'no-tls') return 'own-file';
    if (fingerprintOf(served.certificate.raw) === fingerprint) return 'current';
    return (await this.#usesOurFile(server)) ? 'former' : 'own-file';
  }

  async #usesOurFile(server: Server): Promise<boolean> {
    const { pgbouncer, tenure, serverCert } = this.#machine.layout;
    if (server === 'PgBouncer')
      return (await readAssignments(pgbouncer)).get('client_tls_cert_file')?.value === serverCert;
    const config: unknown = (await readDocument(tenure))?.toJS();
    if (textAt(config, 'postgresql.parameters.ssl_cert_file') !== serverCert) return false;
    // ALTER SYSTEM overrides main.yml. A server that is starting cannot tell.
    const sql = await localSql(this.#machine);
    const rows = await sql('SHOW ssl_cert_file').catch(() => [[serverCert]]);
    return rows[0]?.[0] === serverCert;
  }

  /** @throws Error several reloads have had no effect */
  #repeatReload(late: readonly Server[]): void {
    const now = this.#clock.now();
    if (late.length === 0) this.#retry = null;
    else if (this.#retry === null) this.#retry = { count: 0, at: now + FIRST_PAUSE_MS };
    else if (now >= this.#retry.at) {
      const count = this.#retry.count + 1;
      this.#retry = { count, at: now + Math.min(LAST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** count) };
      this.#requestReload();
    }
    if ((this.#retry?.count ?? 0) >= PATIENCE)
      throw new Error(`a reload has no effect on ${late.join(' and ')}; see the log there`);
  }
}
