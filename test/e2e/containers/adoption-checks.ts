/** A former cluster under a writer, and the checks that the tests of its adoption share. */
import { request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, vi } from 'vitest';
import { connect, guarantee, type SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { printStepTimes, psql, stopAtFirstFailure } from './cluster-checks.ts';
import { FormerCluster, type Kind } from './former-cluster.ts';
import type { Machine } from './machines.ts';
import { Tutorial } from './tutorial.ts';

export const PATIENTLY = { timeout: 180_000, interval: 1000 };
const WATCH_MS = 500;

interface Status {
  readonly role: string;
  readonly state: string;
  readonly pause?: boolean;
  readonly tenure?: object;
}

/** Registers the hooks of a suite. */
export class AdoptionScene extends FormerCluster {
  readonly tutorial = new Tutorial(this.machines);
  writer!: SteadyWriter;
  readonly #violations: string[] = [];
  #watching: Promise<void> | undefined;
  #ended = false;

  constructor(subnet: string, kind: Kind) {
    super(subnet, kind);
    vi.setConfig({ testTimeout: 600_000 });
    beforeAll(async () => {
      await this.start();
      this.writer = await this.startWriter();
      this.#watching = this.#watch();
    });
    printStepTimes();
    afterEach(() => guarantee('two writers', () => expect(this.#violations).toEqual([])));
    afterAll(async () => {
      this.#ended = true;
      await Promise.all([this.#watching, this.writer?.stop()]);
      await this.machines.remove();
    });
    stopAtFirstFailure(this.machines, this.tutorial);
  }

  follow(heading: string, adapt?: (command: string) => string): Promise<void> {
    return this.tutorial.follow(heading, 'migrating-from-patroni', adapt);
  }

  async primary(): Promise<Machine> {
    return this.machines.get(await this.settle());
  }

  /** A session through the load balancer, as soon as that port has a server. */
  reader(port: number): ReturnType<typeof connect> {
    return waitFor(`port ${port}`, 60_000, () => connect(this.login(undefined, port)), 1000);
  }

  /** At Patroni's port. Like a load balancer's check, it verifies no certificate. */
  request(
    { address }: Machine,
    path: string,
    { method = 'GET', body = '', auth = '' } = {},
  ): Promise<Response> {
    const options = { method, auth, rejectUnauthorized: false, signal: AbortSignal.timeout(5000) };
    const send = this.scheme === 'https' ? secureRequest : plainRequest;
    return new Promise((resolve, reject) => {
      send(`${this.scheme}://${address}:8008/${path}`, options, (answer) => {
        text(answer).then(
          (all) => resolve(new Response(all, { status: answer.statusCode ?? 0 })),
          reject,
        );
      })
        .on('error', reject)
        .end(body);
    });
  }

  async status(machine: Machine): Promise<Status | null> {
    return await this.request(machine, 'patroni')
      .then(
        (answer) => answer.json() as Promise<Status>,
        () => null,
      )
      .catch(() => null);
  }

  /** The same values mean that no server was restarted or cloned, and no role, rule or setting of the operator has changed. */
  servers(): Promise<string[]> {
    const sql = `SELECT pg_postmaster_start_time(), current_setting('work_mem'), current_setting('archive_command');
      SELECT rolname, rolpassword FROM pg_authid WHERE rolname IN ('postgres', 'replicator') ORDER BY 1;
      SELECT type, database, user_name, address, auth_method FROM pg_hba_file_rules WHERE user_name::text !~ 'tenure_'`;
    return Promise.all(this.members.map((one) => psql(one, sql)));
  }

  async expectAllRows(): Promise<void> {
    await this.writer.acknowledges(10, PATIENTLY.timeout);
    const lost = await this.lostRows(this.writer);
    await guarantee('lost commit', () => expect(lost).toEqual([]));
  }

  async expectSubscriberHasAll(): Promise<void> {
    const wanted = this.writer.acknowledged.map(({ id }) => id);
    const missing = async (): Promise<number> => {
      const present = new Set(
        (await psql(this.db(9), 'SELECT id FROM steady')).split('\n').map(Number),
      );
      return wanted.filter((id) => !present.has(id)).length;
    };
    await expect.poll(missing, PATIENTLY).toBe(0);
  }

  /** The former daemons manage all members with automatic failover, and nothing of the adoption is left. */
  async expectFormerInCharge(): Promise<void> {
    await this.settle();
    const checks = this.members.map(async (machine) => {
      await expect.poll(async () => (await this.status(machine))?.pause, PATIENTLY).toBeUndefined();
      const units = await machine.run(
        "sudo systemctl list-units --plain --no-legend --state=active 'tenure*' 'patroni*' | cut -d ' ' -f 1",
      );
      expect(units).toBe(`${this.unit}.service`);
      await machine.run('test ! -e /etc/tenure/machine.yml -a ! -e /etc/tenure/adoption');
      expect(
        await psql(
          machine,
          "SELECT count(*) FROM pg_hba_file_rules WHERE user_name::text ~ 'tenure_'",
        ),
      ).toBe('0');
    });
    await Promise.all(checks);
    await this.expectAllRows();
  }

  /** The members are not asked at one instant, so only what two samples in a row show counts. */
  async #watch(): Promise<void> {
    for (let before = ''; !this.#ended; await setTimeout(WATCH_MS)) {
      const all = (await Promise.all(this.members.map((one) => this.status(one)))).filter(
        (one) => one !== null,
      );
      const primaries = all.filter(
        ({ role, state }) => /primary|master/.test(role) && state === 'running',
      );
      const electing = new Set(
        all.filter(({ pause }) => !pause).map(({ tenure }) => tenure === undefined),
      );
      const found =
        primaries.length > 1 ? 'two primaries' : electing.size > 1 ? 'two managers can elect' : '';
      if (found !== '' && found === before)
        this.#violations.push(`${found}: ${JSON.stringify(all)}`);
      before = found;
    }
  }
}
