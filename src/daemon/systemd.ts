/** The messages that a unit with Type=notify or notify-reload expects; see sd_notify(3). */
import { writeSync } from 'node:fs';
import { messageOf } from '../base/errors.ts';

export class SystemdNotifier {
  readonly #socket: number | null;
  readonly #warn: (text: string) => void;
  #serving = false;

  /** @param socket the descriptor that bin/tenure-notify has connected */
  constructor(socket: number | null, warn: (text: string) => void) {
    this.#socket = socket;
    this.#warn = warn;
    if (socket === null && process.env.NOTIFY_SOCKET)
      warn(
        'cannot notify systemd: NOTIFY_SOCKET is not connected, so a unit with Type=notify will time out; start the daemon through bin/tenure with perl installed, or use Type=exec',
      );
  }

  /** The REST API listens. Neither etcd nor PostgreSQL is awaited: a clone can take hours. */
  ready(): void {
    this.#serving = true;
    this.#send('READY=1');
  }

  /** Tells systemd when `reload` begins and ends. */
  reloading<T>(reload: () => T): T {
    if (!this.#serving) return reload();
    this.#send(`RELOADING=1\nMONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`);
    try {
      return reload();
    } finally {
      this.#send('READY=1');
    }
  }

  stopping(): void {
    this.#serving = false;
    this.#send('STOPPING=1');
  }

  #send(message: string): void {
    try {
      if (this.#socket !== null) writeSync(this.#socket, message);
    } catch (error) {
      this.#warn(`cannot notify systemd: ${messageOf(error)}`);
    }
  }
}
