/** The operator's webhook, and the outside service that expects the heartbeat. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { type Message, messageSchema } from '../../../src/notify/message.ts';
import type { Report } from './report.ts';

export class Receiver {
  heartbeats = 0;
  /** The latest message about each subject. */
  readonly #latest = new Map<string, Message>();
  readonly #server = createServer();

  constructor(report: Report) {
    const receive = (body: unknown): void => {
      const message = messageSchema.parse(body);
      const { event, state, finding, title, sender } = message;
      report.detail(`notified by ${sender}: ${state ?? event} ${finding?.id ?? ''} ${title}`);
      // A failover's message opens the incident that it describes.
      const opens = event === 'failover' && finding !== undefined;
      this.#latest.set(JSON.stringify(finding ?? title, ['id', 'member', 'subject']), {
        ...message,
        ...(opens && { state: 'open' }),
      });
    };
    this.#server.on('request', async (request, response) => {
      if (request.method === 'GET') this.heartbeats += 1;
      else
        await json(request)
          .then(receive)
          .catch(() => response.writeHead(400));
      response.end();
    });
  }

  /** @returns its URL */
  async listen(host: string): Promise<string> {
    await once(this.#server.listen(0, host), 'listening');
    return `http://${host}:${(this.#server.address() as AddressInfo).port}/`;
  }

  /** What the operator takes to be wrong now, each as `ID MEMBER SUBJECT`. */
  get open(): string[] {
    return [...this.#latest.values()]
      .filter(({ state }) => state === 'open')
      .flatMap(({ event, findings }) =>
        findings
          ? findings.map(({ id, member, subject }) => [id, member, subject].join(' '))
          : event,
      );
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
