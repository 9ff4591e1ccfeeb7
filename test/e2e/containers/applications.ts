/** A server with Redmine, a queue of graphile-worker and pg_recvlogical. Each has only the settings that Tenure prints. */
import { setTimeout as delay } from 'node:timers/promises';
import { waitFor } from '../../support/lab/index.ts';
import { asRoot } from './cluster-checks.ts';
import type { Machine } from './machines.ts';

export const PASSWORD = 'applications';
const AS_APPLICATION = `-p User=www-data -E PGPASSWORD=${PASSWORD}`;
const AS_REDMINE = `${AS_APPLICATION} -p WorkingDirectory=/usr/share/redmine -E REDMINE_INSTANCE=default -E RAILS_ENV=production`;
const API_KEY = '1'.repeat(40);
const WORK = '/var/tmp/applications';

/** What an administrator does in Redmine's pages. */
const FIRST_PROJECT = `Redmine::DefaultData::Loader.load('en')
Setting.rest_api_enabled = '1'
Setting.notified_events = []
User.find_by_login('admin').update_column(:must_change_passwd, false)
Token.create!(user: User.find_by_login('admin'), action: 'api').update_column(:value, '${API_KEY}')
Project.create!(name: 'Shop', identifier: 'shop', trackers: Tracker.all)`;

/** It polls once an hour, so only a notification makes it run a job. */
const WORKER = `import { appendFileSync } from 'node:fs';
import { run } from 'graphile-worker';
import { pool } from './pool.mjs';
const taskList = { record: ({ id }) => appendFileSync('${WORK}/done', id + '\\n') };
const runner = await run({ pgPool: pool, taskList, pollInterval: 3_600_000 });
await runner.promise;
process.exit(1);`;

const PRODUCER = `import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { makeWorkerUtils } from 'graphile-worker';
import { pool } from './pool.mjs';
const queue = await makeWorkerUtils({ pgPool: pool });
for (;;) {
  const id = Date.now();
  await queue.addJob('record', { id }).then(() => appendFileSync('${WORK}/queued', id + '\\n'), console.error);
  await setTimeout(300);
}`;

export class ApplicationServer {
  readonly #machine: Machine;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  async write(file: string, text: string): Promise<void> {
    await this.#machine.run(
      `sudo install -D -m 644 /dev/stdin ${file} <<'END_OF_FILE'\n${text}\nEND_OF_FILE`,
    );
  }

  /** @param addresses of the name `db.example.com` */
  async prepare(ca: string, addresses: readonly string[]): Promise<void> {
    await this.write('/etc/tenure/tls/ca.crt', ca);
    const names = addresses.map((address) => `echo ${address} db.example.com >> /etc/hosts`);
    await this.#machine.run(asRoot(`${names.join('; ')}; install -d -o www-data ${WORK}`));
  }

  async #once(options: string, command: string): Promise<void> {
    await this.#machine.run(`sudo systemd-run --quiet --wait --pipe ${options} ${command}`);
  }

  async #start(name: string, options: string, command: string): Promise<void> {
    await this.#machine.run(`sudo systemd-run --quiet --unit=app-${name} ${options} ${command}`);
  }

  async migrateRedmine(settings: string): Promise<void> {
    await this.write('/etc/redmine/default/database.yml', settings);
    await this.#machine.run(asRoot('cd /usr/share/redmine; bundle install --local --quiet'));
    await this.#once(`${AS_REDMINE} -E SCHEMA=/dev/null`, 'bundle exec rake db:migrate');
    await this.write(`${WORK}/project.rb`, FIRST_PROJECT);
    await this.#once(AS_REDMINE, `bundle exec ruby -r ./config/environment ${WORK}/project.rb`);
  }

  /** @returns the table of contents of the dump */
  async dump(url: string): Promise<string> {
    const [bin, file] = ['/usr/lib/postgresql/17/bin', `${WORK}/nightly.dump`];
    await this.#once(AS_APPLICATION, `${bin}/pg_dump -Fc -f ${file} -d '${url}'`);
    return await this.#machine.run(`sudo ${bin}/pg_restore --list ${file}`);
  }

  async runSql(url: string, sql: string): Promise<void> {
    await this.#once(AS_APPLICATION, `/usr/lib/postgresql/17/bin/psql -X -c '${sql}' '${url}'`);
  }

  /** Nothing restarts it. */
  async startRedmine(settings: string): Promise<void> {
    await this.write('/etc/redmine/default/database.yml', settings);
    await this.#start('redmine', AS_REDMINE, 'puma -b tcp://0.0.0.0:3000');
  }

  /** A worker exits if it cannot report a job's result, so it is a service that restarts. */
  async startQueue(settings: string): Promise<void> {
    await this.write('/opt/queue/pool.mjs', settings);
    for (const [name, program] of Object.entries({ worker: WORKER, producer: PRODUCER })) {
      await this.write(`/opt/queue/${name}.mjs`, program);
      const options = `${AS_APPLICATION} -p Restart=always -p RestartSec=1 -E NO_LOG_SUCCESS=1`;
      await this.#start(name, options, `/opt/queue/node /opt/queue/${name}.mjs`);
    }
  }

  /** It creates its slot once, and nothing restarts it. */
  async startConsumer(url: string): Promise<void> {
    const command = `/usr/lib/postgresql/17/bin/pg_recvlogical -d '${url}' -S feed`;
    await this.#once(AS_APPLICATION, `${command} --create-slot -P wal2json`);
    const options = `-o format-version=2 -o add-tables=public.issues -f ${WORK}/changes`;
    await this.#start('consumer', AS_APPLICATION, `${command} --start ${options}`);
  }

  async #numbers(file: string, pattern: RegExp): Promise<number[]> {
    const text = await this.#machine.run(`sudo cat ${WORK}/${file} 2> /dev/null || true`);
    return [...text.matchAll(pattern)].map(([, number]) => Number(number));
  }

  queuedJobs = (): Promise<number[]> => this.#numbers('queued', /^(\d+)$/gm);
  finishedJobs = (): Promise<number[]> => this.#numbers('done', /^(\d+)$/gm);
  capturedIssues = (): Promise<number[]> => this.#numbers('changes', /"value":"Order (\d+)"/g);

  log(): Promise<string> {
    return this.#machine.run(
      `for unit in redmine worker producer consumer; do sudo journalctl --no-pager -n 30 -u app-$unit; done
       sudo grep -hs -A2 -e FATAL -e Error /var/log/redmine/default/production.log | tail -n 30`,
    );
  }
}

/** Two users who create issues through Redmine's REST API, and never repeat a request. */
export class WebUsers {
  readonly created: number[] = [];
  readonly failures: string[] = [];
  slowestMs = 0;
  readonly #url: string;
  readonly #loops: Promise<void>[];
  #next = 0;
  #stopped = false;

  constructor({ address }: Machine) {
    this.#url = `http://${address}:3000/issues.json`;
    this.#loops = [this.#loop(), this.#loop()];
  }

  async #loop(): Promise<void> {
    while (!this.#stopped) {
      const began = performance.now();
      await this.#create(++this.#next).catch((error) => this.failures.push(String(error)));
      this.slowestMs = Math.max(this.slowestMs, performance.now() - began);
      await delay(700);
    }
  }

  async #create(number: number): Promise<void> {
    const response = await fetch(this.#url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'x-redmine-api-key': API_KEY },
      body: JSON.stringify({ issue: { project_id: 'shop', subject: `Order ${number}` } }),
      signal: AbortSignal.timeout(120_000),
    });
    const text = await response.text();
    if (response.status !== 201) throw new Error(`${response.status} ${text.slice(0, 200)}`);
    this.created.push(number);
  }

  async create(count: number): Promise<void> {
    const wanted = this.created.length + count;
    await waitFor(`${count} new issues`, 180_000, async (seen) => {
      seen(this.failures.at(-1) ?? '');
      return this.created.length >= wanted;
    });
  }

  /** Forgets the failures and times so far. */
  reset(): void {
    this.failures.length = 0;
    this.slowestMs = 0;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#loops);
  }
}
