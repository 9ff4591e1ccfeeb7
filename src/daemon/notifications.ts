/** Connects the notifications to the daemon, and loads their code only once a receiver is configured. */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../base/errors.ts';
import { SingleFlight } from '../base/single-flight.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { Config } from '../config/index.ts';
import { type NotifySettings, readNotifySettings } from '../config/notifications.ts';
import type { Context } from '../notify/context.ts';
import type { Notifier } from '../notify/notifier.ts';
import type { PeerState } from '../notify/peers.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { RECEIVERS, type ReceiverStatus, type TestReply } from '../protocol/notifications.ts';
import type { Snapshot } from '../status/status.ts';
import type { Credentials } from './credentials.ts';
import { readerCredentials } from './member-access.ts';
import { StateFile } from './state-file.ts';

interface Options extends Pick<Context, 'clock' | 'log' | 'failovers' | 'discarded'> {
  readonly config: () => Config;
  readonly snapshot: () => Snapshot;
  readonly access: () => Credentials['access'];
}

export class Notifications {
  readonly #options: Options;
  readonly #warnings: WarnOnce;
  readonly #refresh = new SingleFlight(() => this.#configure());
  #settings: NotifySettings = {};
  #notifier: Notifier | undefined;
  #status: ClusterStatus | undefined;
  #problem: string | null = null;
  #file: StateFile | undefined;
  #closed = false;

  constructor(options: Options) {
    this.#options = options;
    this.#warnings = new WarnOnce((text) => options.log('warning', text));
  }

  /** Reads the settings again. Never rejects. */
  refresh(): Promise<void> {
    return this.#refresh.run();
  }

  /** After each round of the checks. A mounted secret changes without a reload. */
  observe(status: ClusterStatus): void {
    this.#status = status;
    this.#notifier?.observe(status);
    void this.refresh();
  }

  receivers(): readonly ReceiverStatus[] | undefined {
    return this.#notifier?.receivers();
  }

  peerState(): PeerState | undefined {
    return this.#notifier?.peerState();
  }

  async test(): Promise<TestReply> {
    await this.refresh();
    if (this.#problem !== null)
      return { results: [{ receiver: 'settings', ok: false, text: this.#problem }] };
    return (await this.#notifier?.test()) ?? { results: [] };
  }

  close(): void {
    this.#closed = true;
    this.#notifier?.close();
  }

  async #configure(): Promise<void> {
    try {
      const before = this.#settings;
      this.#settings = await readNotifySettings(this.#options.config().tenure.secrets_dir);
      if (!RECEIVERS.some((receiver) => receiver in this.#settings)) await this.#stop();
      else if (this.#notifier === undefined) await this.#start();
      else if (!isDeepStrictEqual(before, this.#settings)) this.#notifier.settingsChanged();
      this.#problem = null;
      this.#warnings.clear();
    } catch (error) {
      this.#problem = `could not set up the notifications: ${messageOf(error)}`;
      this.#warnings.see(this.#problem);
    }
  }

  async #stop(): Promise<void> {
    this.#notifier?.close();
    this.#notifier = undefined;
    await this.#file?.save(null);
  }

  async #start(): Promise<void> {
    const { Notifier, Transport, askPeer } = await import('../notify/index.ts');
    if (this.#closed) return;
    const { clock, log, failovers, discarded, config, snapshot, access } = this.#options;
    const settings = (): NotifySettings => this.#settings;
    const path = join(config().tenure.state_dir, 'notifications.json');
    this.#file ??= new StateFile(path, (text) => log('warning', text));
    this.#notifier = new Notifier({
      cluster: config().scope,
      name: config().name,
      clock,
      log,
      failovers,
      discarded,
      settings,
      file: this.#file,
      transport: new Transport(clock, settings),
      members: () => snapshot().cluster?.members ?? [],
      isPrimary: () => {
        const { role, state } = snapshot();
        return state === 'running' && (role === 'primary' || role === 'standby_leader');
      },
      askPeer: (apiUrl) =>
        askPeer(apiUrl, { ...access().peers, credentials: readerCredentials(access()) }),
    });
    if (this.#status) this.#notifier.observe(this.#status);
  }
}
