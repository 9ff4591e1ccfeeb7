/** The five places in which an operator sees findings: doctor, the status, the metric, the dashboard and a webhook. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { Browser, Page } from 'playwright-core';
import { expect } from 'vitest';
import type { Message } from '../../../../src/notify/message.ts';
import type { Finding, TrackedFinding } from '../../../../src/protocol/health.ts';
import { waitFor } from '../../../support/lab/index.ts';
import { launchChromium, logIn } from '../../dashboard/browser.ts';
import type { Machine, Machines } from '../machines.ts';

/** `services.stopped on db2`, or the id alone for a finding of the cluster. */
const nameOf = ({ id, member }: Finding): string => (member ? `${id} on ${member}` : id);

export class HealthViews {
  readonly messages: Message[] = [];
  readonly #machines: Machines;
  readonly #receiver = createServer(async (request, response) => {
    await json(request).then(
      (message) => this.messages.push(message as Message),
      () => undefined,
    );
    response.end();
  });
  #home: string | undefined;
  #browser: Browser | undefined;
  #token = '';
  page!: Page;

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  /** All views are those of db3, which stays on. */
  get #machine(): Machine {
    return this.#machines.get('db3');
  }

  /** @returns the URL of the webhook */
  async listen(): Promise<string> {
    await once(this.#receiver.listen(0, `${this.#machines.subnet}1`), 'listening');
    const { address, port } = this.#receiver.address() as AddressInfo;
    return `http://${address}:${port}/hook`;
  }

  /** Opens the dashboard. The status and the metric use the same token. */
  async logIn(token: string): Promise<void> {
    this.#token = token;
    this.#home = mkdtempSync(join(tmpdir(), 'health-views-'));
    this.#browser = await launchChromium(this.#home, this.#machine.address);
    this.page = await this.#browser.newPage({ ignoreHTTPSErrors: true });
    await this.page.goto(`https://${this.#machine.address}:8008/ui`);
    await logIn(this.page, { password: this.#token });
  }

  #get(path: string): Promise<string> {
    return this.#machine.run(
      `curl -fsS --cacert /etc/tenure/tls/ca.crt -H 'Authorization: Bearer ${this.#token}' https://${this.#machine.address}:8008${path}`,
    );
  }

  async status() {
    return JSON.parse(await this.#get('/api/db/status'));
  }

  async healthy(): Promise<void> {
    const isOk = async (seen: (text: string) => void) => {
      const { health } = await this.status();
      seen(JSON.stringify(health));
      return health.level === 'ok';
    };
    await waitFor('a healthy cluster', 240_000, isOk, 2000);
  }

  /** `doctor` comes last, because it makes the daemons collect what they would otherwise have to find by themselves. */
  readonly #views = {
    webhook: () => {
      const latest = new Map(
        this.messages.map((one) => [JSON.stringify(one.finding, ['id', 'member', 'subject']), one]),
      );
      return [...latest.values()].flatMap(
        ({ state, findings }) => (state !== 'cleared' && findings) || [],
      );
    },
    status: async () => (await this.status()).health.findings,
    metric: async () =>
      [
        ...(await this.#get('/metrics')).matchAll(
          /^tenure_finding\{.*\bid="(?<id>.*?)".*\bmember="(?<member>.*?)".* 1$/gm,
        ),
      ].map(({ groups }) => groups),
    dashboard: async () => {
      await this.page.getByRole('region', { name: 'Health' }).waitFor();
      return await this.page
        .locator('[data-finding]')
        .evaluateAll((rows) =>
          rows.map(({ dataset }) => ({ id: dataset.finding, member: dataset.member })),
        );
    },
    doctor: async () =>
      JSON.parse((await this.#machine.type('sudo tenurectl doctor -f json 2> /dev/null')).output)
        .findings,
  };

  /** @returns the findings of `doctor` */
  async #everywhere(names: readonly string[], present: boolean) {
    let findings: TrackedFinding[] = [];
    for (const [view, read] of Object.entries(this.#views)) {
      const agrees = async (seen: (text: string) => void) => {
        findings = await read();
        seen(findings.map(nameOf).join());
        // `doctor` has no `since` until the leader, whose status it reads, has confirmed the finding.
        if (present && view === 'doctor') findings = findings.filter(({ since }) => since);
        return names.every((name) => findings.map(nameOf).includes(name) === present);
      };
      await waitFor(`${present ? '' : 'no '}${names} in the ${view}`, 180_000, agrees, 1000);
    }
    return findings;
  }

  /** Waits until every view shows these findings. @returns them as `doctor` has them */
  async show<Names extends string[]>(...names: Names) {
    const all = await this.#everywhere(names, true);
    const findings = names.map((name) => all.find((one) => nameOf(one) === name) as TrackedFinding);
    for (const { since } of findings) expect(Date.parse(since)).toBeLessThan(Date.now());
    return findings as { [Index in keyof Names]: TrackedFinding };
  }

  async clear(...names: readonly string[]): Promise<void> {
    await this.#everywhere(names, false);
  }

  /** Types the remedy's commands, on the finding's member if it has one. */
  async repair({ member, remedy }: Finding): Promise<void> {
    const machine = member ? this.#machines.get(member) : this.#machine;
    for (const { command } of remedy) if (command !== null) await machine.run(command);
  }

  async close(): Promise<void> {
    await this.#browser?.close();
    this.#receiver.close();
    this.#receiver.closeAllConnections();
    if (this.#home) rmSync(this.#home, { recursive: true, force: true });
  }
}
