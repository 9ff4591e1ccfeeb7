/** The part of tenure-machine that follows the rotation in the registry, with or without a running command. */

import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { scaled } from '../../base/time-scale.ts';
import type { Snapshot } from '../cluster.ts';
import { unloadedSettings } from '../daemon/loaded-files.ts';
import { loadIntoHaproxy, needsReload } from '../haproxy/certificates.ts';
import { type Entry, isRemoved, type Registry } from '../registry.ts';
import { type Machine, type Passwords, readPasswords } from '../settings.ts';
import { etcdProcesses, killEtcd, reload } from '../system/processes.ts';
import { etcdFollows, presentsFormer } from '../tls/handshakes.ts';
import type { FollowerContext, Service } from './context.ts';
import { receiveSecrets, shareSecrets } from './delivery.ts';
import { catchUp, followAuthority, isOutdated } from './follow-authority.ts';
import { LocalState } from './local-state.ts';
import { findObstacles } from './obstacles.ts';
import { followPasswords } from './password-files.ts';
import { type Authority, positionOf, type Rotation, type RotationStatus } from './record.ts';
import { withNewRequest, withProgress } from './registry-changes.ts';
import { endRemainingSessions, endSessions, roleKeeper } from './roles.ts';

/** The pause between reloads. The daemon keeps its previous certificates if etcd does not answer during a reload. */
const RELOAD_AGAIN_MS = scaled(5000, 2000);
/** How long a phase may take before it is reported as a problem. */
const PATIENCE_MS = 10_000;

/** `id` is that of the rotation that made them, or 0. */
interface SitePasswords {
  readonly id: number;
  readonly values: Passwords;
}

export class RotationFollower {
  readonly #context: FollowerContext;
  readonly #keepRoles: (snapshot: Snapshot) => Promise<void>;
  #waiting: string | null = null;
  #work = { position: '', since: 0, written: false, reloadAt: 0, restarted: false };

  constructor(machine: Machine, service: Service) {
    this.#context = {
      ...service,
      machine,
      state: new LocalState(machine.layout),
      publish: async (change) => {
        await service
          .cluster()
          .update(async ({ registry }) =>
            withProgress(registry, await this.requestIn(registry), change),
          );
      },
    };
    this.#keepRoles = roleKeeper(this.#context);
  }

  get isWaiting(): boolean {
    return this.#waiting !== null;
  }

  /** The signing request by which the registry knows this machine, or else its present one. */
  async requestIn(registry: Registry): Promise<string> {
    const { machine, state } = this.#context;
    const { formerRequest: former } = await state.read();
    const isKnown = (request: string): boolean =>
      isRemoved(registry, request) || registry.machines.some((one) => one.request === request);
    return former && isKnown(former) ? former : await readFile(machine.layout.request, 'utf8');
  }

  async report(): Promise<RotationStatus> {
    const { machine, state } = this.#context;
    const { received: id, applied = null } = await state.read();
    const obstacles = await findObstacles(machine).catch((error: unknown) => [messageOf(error)]);
    const reloadsHaproxy = await needsReload(machine.layout).catch(() => false);
    const waiting = this.#isOverdue() ? this.#waiting : null;
    return { id, applied, waiting, obstacles, reloadsHaproxy };
  }

  /** What the standby site must use. Undefined: the roles are about to change, or this machine is behind. */
  async presentPasswords({ rotation }: Registry): Promise<SitePasswords | undefined> {
    const { machine, state } = this.#context;
    const { received, passwords } = await state.read();
    const { id = 0, passwords: phase } = rotation ?? {};
    if (received < id || phase === 'prepare' || phase === 'accept') return undefined;
    return { id, values: passwords ?? (await readPasswords(machine.layout)) };
  }

  /**
   * At the standby site, whose roles are the primary site's. It records a finished rotation, which each machine then
   * follows like one that it has missed.
   */
  async adoptPasswords({ id: theirs, values }: SitePasswords): Promise<void> {
    const { machine, state, cluster } = this.#context;
    const last = (await cluster().read()).registry.rotation?.id ?? 0;
    const { received, passwords, formerApiPassword } = await state.read();
    const inFiles = await readPasswords(machine.layout);
    const isSame = isDeepStrictEqual(passwords ?? inFiles, values);
    const id = Math.max(theirs, isSame ? received : last + 1);
    if (id <= last) return;
    const former = inFiles.api === values.api ? formerApiPassword : inFiles.api;
    await state.update({ received: id, passwords: values, formerApiPassword: former });
    await cluster().update(({ registry }) => ({
      ...registry,
      rotation: { ...registry.rotation, id, passwordsOnly: true, passwords: 'done' },
    }));
  }

  /** Follows a change of the CA in a round in which etcd does not answer. */
  async catchUp(): Promise<void> {
    await catchUp(this.#context);
  }

  /** Does this machine's part of the recorded phase. @param request from {@link requestIn} */
  async follow(snapshot: Snapshot, request: string): Promise<void> {
    const { registry } = snapshot;
    const entry = registry.machines.find((one) => one.request === request);
    if (entry === undefined) return;
    try {
      await this.#registerKey(entry);
      await shareSecrets(this.#context, registry);
      this.#waiting = registry.rotation
        ? await this.#reach(snapshot, registry.rotation, entry)
        : null;
      await this.#keepRoles(snapshot);
      await endRemainingSessions(this.#context, snapshot);
    } catch (error) {
      this.#waiting = messageOf(error);
      throw error;
    }
    if (this.#waiting !== null && this.#isOverdue()) throw new Error(this.#waiting);
  }

  #isOverdue(): boolean {
    return clock.now() - this.#work.since > PATIENCE_MS;
  }

  async #registerKey({ request: listed }: Entry): Promise<void> {
    const { machine, state, cluster } = this.#context;
    if (listed !== (await state.read()).formerRequest) return;
    const request = await readFile(machine.layout.request, 'utf8');
    if (request !== listed)
      await cluster().update(({ registry }) => withNewRequest(registry, listed, request));
  }

  /** Brings this machine to the rotation's position. @returns what is still missing, or null */
  async #reach(snapshot: Snapshot, rotation: Rotation, entry: Entry): Promise<string | null> {
    const { machine, state } = this.#context;
    const position = positionOf(rotation);
    if ((await state.read()).applied === position) return null;
    if (this.#work.position !== position)
      this.#work = {
        position,
        since: clock.now(),
        written: false,
        reloadAt: clock.now(),
        restarted: false,
      };
    const hasSecrets = machine.witness || (await receiveSecrets(this.#context, rotation, entry));
    if (rotation.passwords !== 'prepare') {
      if (!hasSecrets) return 'no other database machine has sent it the new passwords';
      const missing = await this.#apply(snapshot, rotation, entry);
      if (missing !== null) return missing;
    }
    await state.update({ applied: position });
    return null;
  }

  async #apply(snapshot: Snapshot, rotation: Rotation, entry: Entry): Promise<string | null> {
    const context = this.#context;
    const { machine, state } = context;
    const { passwords: phase, authority: recorded } = rotation;
    const authority = recorded && !(await isOutdated(context, recorded)) ? recorded : undefined;
    if (!this.#work.written) {
      if (authority) await followAuthority(context, authority);
      await this.#registerKey(entry);
      if (!machine.witness) await followPasswords(context, phase);
      // At once, because no standby can connect while its password and the primary's differ.
      await Promise.all([this.#keepRoles(snapshot), this.#reload()]);
      if (authority) await loadIntoHaproxy(machine);
      this.#work.written = true;
    }
    const etcd = authority?.phase === 'done' ? await this.#restartLateEtcd(authority) : null;
    if (machine.witness) return etcd;
    const unloaded = await this.#whyUnloaded(authority);
    if (unloaded !== null) {
      await this.#reload();
      return unloaded;
    }
    if ((phase === 'retire' || phase === 'done') && (await state.read()).formerApiPassword) {
      const missing = await endSessions(context, snapshot);
      if (missing !== null) return missing;
      await state.update({ formerApiPassword: undefined });
    }
    return etcd;
  }

  async #reload(): Promise<void> {
    if (clock.now() < this.#work.reloadAt) return;
    await reload(this.#context.machine.layout);
    this.#work.reloadAt = clock.now() + RELOAD_AGAIN_MS;
  }

  async #whyUnloaded(authority: Authority | undefined): Promise<string | null> {
    const { machine } = this.#context;
    const { layout, ports } = machine;
    const unloaded = await unloadedSettings(layout);
    if (unloaded === 'unknown') return 'its daemon is starting';
    if (unloaded.length > 0) return `its daemon has not loaded ${unloaded.join(', ')}`;
    if (authority === undefined || authority.phase === 'open') return null;
    for (const port of [ports.postgres, ports.pgbouncer])
      if (await presentsFormer(machine, port, authority))
        return `its port ${port} presents a certificate of the previous CA`;
    return null;
  }

  /** Restarts a member that still trusts both CAs, because it was off when the command restarted the others. */
  async #restartLateEtcd(authority: Authority): Promise<string | null> {
    const { machine, log } = this.#context;
    if (etcdProcesses(machine.layout.etcd).length === 0) return null;
    const follows = await etcdFollows(machine, machine.address, authority);
    if (follows === true) return null;
    if (follows === null) return 'its etcd member does not answer';
    if (!this.#work.restarted) {
      log('restarting etcd, which still accepts the previous CA');
      this.#work.restarted = true;
      await killEtcd(machine.layout.etcd);
    }
    return 'its etcd member accepts the previous CA';
  }
}
