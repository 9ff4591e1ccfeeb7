/** The answer to `/services`. Every daemon asks for it in each round of its health checks. */

import { readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { clock, within } from '../../base/clock.ts';
import { orElse } from '../../base/errors.ts';
import { certificateDates } from '../../base/net/certificates.ts';
import { type ProcessEntry, readProcess } from '../../base/proc.ts';
import { scaled } from '../../base/time-scale.ts';
import { currentUserName } from '../../base/users/account.ts';
import { directorySizes, entriesOf } from '../../postgres/space/directory-sizes.ts';
import { type DiskSources, DiskWatch } from '../../postgres/space/disk-watch.ts';
import type { ExposedSecret } from '../../protocol/files.ts';
import type { MachineHealth, RunningService } from '../../protocol/machine-services.ts';
import type { Cluster } from '../cluster.ts';
import { readEtcdFile } from '../etcd/data-directory.ts';
import { runsWithoutLua } from '../haproxy/socket.ts';
import { NextBoot } from '../health/next-boot.ts';
import { ProxyLoads } from '../health/proxy-loads.ts';
import { whyNotUpdated } from '../migrations/runner.ts';
import { isPgBouncerOn } from '../pgbouncer/connection.ts';
import type { Machine } from '../settings.ts';
import { stampOf } from '../system/file-stamp.ts';
import { processesOf } from '../system/processes.ts';
import { holdsCompanyCertificate } from '../tls/server-certificate.ts';
import { processOf, runningServices } from './running.ts';

/** The search for replaced files reads the memory map of every service. */
const SERVICES_MS = scaled(120_000);
const HEALTH_MS = scaled(8000);
const HAPROXY_MS = 1000;

type Stopped = MachineHealth['stopped'][number];
/** What the service's other loops have found. */
type Watched = Pick<MachineHealth, 'pools' | 'routes'>;
type Measured = Omit<MachineHealth, 'stopped' | 'certificates'>;

export class HealthReport {
  readonly #machine: Machine;
  readonly #disks: DiskWatch;
  readonly #proxies: ProxyLoads;
  readonly #processes = new Map<Stopped['service'], ProcessEntry | undefined>();
  #services: { readonly at: number; readonly value: Promise<RunningService[]> } | null = null;
  #measured: { readonly at: number; readonly value: Promise<Measured> } | null = null;
  #measuring = false;
  #certificates: { readonly stamp: string; readonly value: MachineHealth['certificates'] } | null =
    null;
  readonly #nextBoot: NextBoot;
  readonly #exposed: () => ExposedSecret[];
  readonly #onChange: () => void;
  readonly #watched: () => Watched;

  /** @param onChange a service has started or exited */
  constructor(
    machine: Machine,
    onChange: () => void,
    watched: () => Watched,
    exposed: () => ExposedSecret[],
  ) {
    this.#exposed = exposed;
    this.#nextBoot = new NextBoot(machine);
    this.#watched = watched;
    this.#onChange = onChange;
    this.#machine = machine;
    this.#disks = new DiskWatch(clock, etcdDisks(machine));
    this.#proxies = new ProxyLoads(machine);
  }

  /** @param cached the caller accepts recent values */
  async read(
    cluster: Cluster,
    cached: boolean,
  ): Promise<{ services: RunningService[]; health: MachineHealth }> {
    const at = clock.now();
    const stopped = this.#stopped();
    if (!this.#measured || (!this.#measuring && (!cached || at - this.#measured.at > HEALTH_MS)))
      this.#measured = { at, value: this.#measure() };
    const certificates = await this.#readCertificates();
    const measured = await this.#measured.value;
    if (!cached || this.#services === null || at - this.#services.at > SERVICES_MS)
      this.#services = { at, value: runningServices(cluster) };
    // The daemons ask at the same moment, and share the search.
    const services = await this.#services.value.catch((error: unknown) => {
      this.#services = null;
      throw error;
    });
    return { services, health: { stopped, certificates, ...this.#watched(), ...measured } };
  }

  close(): void {
    this.#proxies.close();
  }

  /** Never rejects. */
  async #measure(): Promise<Measured> {
    this.#measuring = true;
    const { layout } = this.#machine;
    const [disks, proxies, haproxyWithoutLua, obstacles, disabledUnits] = await Promise.all([
      this.#disks.read(),
      this.#proxies.read(),
      within(clock, HAPROXY_MS, 'HAProxy', runsWithoutLua(layout)).catch(() => undefined),
      this.#nextBoot.obstacles(),
      this.#nextBoot.disabledUnits(),
    ]);
    const file = layout.haproxy;
    // A witness has no such file.
    const why = await whyNotUpdated(this.#machine).catch(() => null);
    this.#measuring = false;
    return {
      disks,
      proxies,
      haproxyWithoutLua,
      files: { user: currentUserName(), obstacles, exposed: this.#exposed() },
      disabledUnits,
      ...(why !== null && { haproxyRules: { file, why } }),
    };
  }

  async #readCertificates(): Promise<MachineHealth['certificates']> {
    const { layout, witness } = this.#machine;
    const files = [layout.caCert, layout.cert, ...(witness ? [] : [layout.serverCert])];
    const stamp = stampOf(files);
    if (this.#certificates?.stamp !== stamp || this.#certificates.value.some(({ dates }) => !dates))
      this.#certificates = { stamp, value: await certificatesOf(files, layout.caCert) };
    return this.#certificates.value;
  }

  #stopped(): Stopped[] {
    return expectedServices(this.#machine).flatMap((service): Stopped[] => {
      const found = this.#find(service);
      return found && found.state !== 'T' ? [] : [{ service, frozen: found !== undefined }];
    });
  }

  /** Searches /proc only when the known process has gone. */
  #find(service: Stopped['service']): ProcessEntry | undefined {
    const { layout } = this.#machine;
    const known = this.#processes.get(service);
    const now = known && readProcess(known.pid);
    if (now && now.startTicks === known.startTicks) return now;
    // etcd's launcher waits while the machine has no member.
    const found =
      processOf(layout, service) ??
      (service === 'etcd' ? processesOf(layout, 'etcd')[0] : undefined);
    this.#processes.set(service, found);
    if (found || known) {
      this.#services = null;
      this.#onChange();
    }
    return found;
  }
}

function expectedServices({ layout, witness, cluster }: Machine): Stopped['service'][] {
  const services: Stopped['service'][] = cluster.own_etcd ? ['etcd'] : [];
  if (!witness) services.push('daemon', 'haproxy');
  if (!witness && isPgBouncerOn(layout)) services.push('pgbouncer');
  return services;
}

function etcdDisks({ layout, cluster }: Machine): DiskSources {
  const directories = async (): Promise<string[]> => {
    const file = cluster.own_etcd ? await readEtcdFile(layout) : null;
    return file?.hasMember ? [file.dataDir, file.walDir] : [];
  };
  return {
    directories: async () => (await directories()).map((path) => ['etcd', path]),
    holders: async (disk) =>
      await directorySizes(clock, disk, [
        ...(await entriesOf('aside', layout.etcdData, /\.aside-/)),
        ...(await entriesOf('aside', layout.lib, /^aside-/)),
        ...(await directories()).map((name) => ({ kind: 'etcd' as const, name })),
      ]),
  };
}

function certificatesOf(
  files: readonly string[],
  caCert: string,
): Promise<MachineHealth['certificates']> {
  return Promise.all(
    files.map(async (file) => {
      const pem = await readFile(file).catch(() => Buffer.alloc(0));
      const kind = file === caCert ? 'authority' : 'own';
      const dates = orElse(() => certificateDates(file, pem, kind), null);
      const isCompany = holdsCompanyCertificate(String(pem));
      return { file: basename(file), dates, ...(isCompany && { isCompany }) };
    }),
  );
}
