/** docker-compose.yml brought up in a network of its own, and what tests do to its containers. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { promisify } from 'node:util';
import type pg from 'pg';
import {
  type ContainerRuntimeClient,
  DockerComposeEnvironment,
  getContainerRuntimeClient,
  type StartedDockerComposeEnvironment,
  Wait,
} from 'testcontainers';
import { bodyOf, sendRequest } from '../../../src/base/net/http.ts';
import { CHECKOUT, connect, waitFor } from '../../support/lab/index.ts';

const FILES = ['docker-compose.yml', 'docker-compose.ci.yml'];
const run = promisify(execFile);

/** What scripts/env/containers.sh says in the environment. */
export function told(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set: run this with npm run test:containers`);
  return value;
}

/** `docker-compose` or `docker compose`, as a command. */
function composeCommand(): readonly string[] {
  return told('TENURE_TEST_COMPOSE').split(' ');
}

/** Output of a container as Docker gives it: in pieces, each behind 8 bytes with its length. */
function textOf(output: Buffer): string {
  const pieces: Buffer[] = [];
  for (let at = 0; at + 8 <= output.length;) {
    const end = at + 8 + output.readUInt32BE(at + 4);
    pieces.push(output.subarray(at + 8, end));
    at = end;
  }
  return Buffer.concat(pieces).toString('utf8');
}

interface Walsender {
  readonly application_name: string;
  readonly state: string;
}

export interface Answer {
  readonly status: number;
  readonly json: unknown;
}

export class Composed {
  readonly #client: ContainerRuntimeClient;
  readonly #project: string;
  readonly #secrets: string;
  readonly #environment: StartedDockerComposeEnvironment;
  #tls: { readonly ca: string; readonly servername: string } | null = null;

  private constructor(
    client: ContainerRuntimeClient,
    project: string,
    secrets: string,
    environment: StartedDockerComposeEnvironment,
  ) {
    this.#client = client;
    this.#project = project;
    this.#secrets = secrets;
    this.#environment = environment;
  }

  /** Makes secrets, starts all services, and waits until each says that it is healthy. */
  static async up(): Promise<Composed> {
    const project = `tenure-test-${process.pid}`;
    const secrets = mkdtempSync(join(tmpdir(), 'secrets-'));
    try {
      await run('sh', [join(CHECKOUT, 'deploy/containers/secrets.sh'), secrets]);
      const [first = '', ...more] = composeCommand();
      const environment = await new DockerComposeEnvironment(CHECKOUT, FILES)
        .withProjectName(project)
        .withEnvironment({ ...process.env, TENURE_SECRETS: secrets })
        .withClientOptions({
          commandOptions: ['--no-build'],
          ...(more.length === 0
            ? { executable: { standalone: true as const, executablePath: first } }
            : {}),
        })
        .withDefaultWaitStrategy(Wait.forHealthCheck())
        .withStartupTimeout(180_000)
        .up();
      const client = await getContainerRuntimeClient();
      const cluster = new Composed(client, project, secrets, environment);
      await cluster.followEncryption();
      return cluster;
    } catch (error) {
      rmSync(secrets, { recursive: true, force: true });
      throw error;
    }
  }

  async down(): Promise<void> {
    await this.#environment.down({ removeVolumes: true, timeout: 0 });
    rmSync(this.#secrets, { recursive: true, force: true });
  }

  secret(name: 'superuser' | 'restapi' | 'application/password'): string {
    return readFileSync(join(this.#secrets, name), 'utf8');
  }

  /** Runs a script in which `docker compose` means this project. With `release`, it has that release's file and image. */
  async script(text: string, release: 'current' | 'previous' = 'current'): Promise<void> {
    const [cwd, image] =
      release === 'current'
        ? [CHECKOUT, told('TENURE_IMAGE')]
        : [told('TENURE_TEST_PREVIOUS_TREE'), told('TENURE_TEST_PREVIOUS_IMAGE')];
    const files = FILES.flatMap((file) => ['-f', file]);
    const compose = [...composeCommand(), '-p', this.#project, ...files].join(' ');
    await run('sh', ['-ec', text.replaceAll('docker compose', compose)], {
      cwd,
      env: { ...process.env, TENURE_SECRETS: this.#secrets, TENURE_IMAGE: image },
    });
  }

  compose(args: readonly string[]): Promise<void> {
    return this.script(`docker compose ${args.join(' ')}`);
  }

  /** Reads which protocols the nodes serve now. */
  async followEncryption(): Promise<void> {
    const { output: stage } = await this.exec('node1', 'cat', '/run/encryption/stage');
    const { output: ca } = await this.exec('node1', 'cat', '/run/encryption/ca.crt');
    // The certificates have the names that a client on the Docker host uses.
    this.#tls = /^(preferred|required)/.test(stage) ? { ca, servername: 'localhost' } : null;
  }

  /** The container of a service as it is now; one that was made anew is another. */
  async #container(service: string) {
    const all = await this.#client.container.dockerode.listContainers({
      all: true,
      filters: {
        label: [
          `com.docker.compose.project=${this.#project}`,
          `com.docker.compose.service=${service}`,
        ],
      },
    });
    const [found] = all;
    if (found === undefined) throw new Error(`there is no container of ${service}`);
    return this.#client.container.getById(found.Id);
  }

  async inspect(service: string) {
    return (await this.#container(service)).inspect();
  }

  async #network() {
    const networks = await this.#client.container.dockerode.listNetworks({
      filters: { label: [`com.docker.compose.project=${this.#project}`] },
    });
    const [found] = networks;
    if (found === undefined) throw new Error('the project has no network');
    return this.#client.network.getById(found.Id);
  }

  /** In the project's network; throws while it is not connected. */
  async address(service: string): Promise<string> {
    const { NetworkSettings } = await this.inspect(service);
    const address = Object.values(NetworkSettings.Networks).map((one) => one.IPAddress)[0];
    if (!address) throw new Error(`${service} has no address`);
    return address;
  }

  async kill(service: string): Promise<void> {
    await (await this.#container(service)).kill({ signal: 'SIGKILL' });
  }

  async start(service: string): Promise<void> {
    await (await this.#container(service)).start();
  }

  async cut(service: string): Promise<void> {
    await (await this.#network()).disconnect({ Container: (await this.#container(service)).id });
  }

  async join(service: string): Promise<void> {
    const container = await this.#container(service);
    await this.#client.container.connectToNetwork(container, await this.#network(), [service]);
  }

  async removeVolume(name: string): Promise<void> {
    await this.#client.container.dockerode.getVolume(name).remove();
  }

  /** Output of a command in the container, also where its network is cut. */
  async exec(service: string, ...command: string[]): Promise<{ code: number; output: string }> {
    const container = await this.#container(service);
    const { exitCode, output } = await this.#client.container.exec(container, command);
    return { code: exitCode, output };
  }

  async logs(service: string): Promise<string> {
    const container = await this.#container(service);
    return textOf(await container.logs({ stdout: true, stderr: true }));
  }

  /** One request to a node's REST API, as the operator. */
  async rest(node: string, path: string, method = 'GET', body?: unknown): Promise<Answer> {
    const operator = Buffer.from(`operator:${this.secret('restapi')}`).toString('base64');
    const options = {
      ...(this.#tls && { protocol: 'https:', ...this.#tls }),
      host: await this.address(node),
      port: 8008,
      path,
      method,
      headers: { authorization: `Basic ${operator}`, 'content-type': 'application/json' },
    };
    // A change of the configuration is answered after every member has tried it.
    const timeoutMs = method === 'GET' ? 5000 : 60_000;
    return sendRequest({ options, body: JSON.stringify(body), timeoutMs }, async (response) => {
      const text = await bodyOf(response);
      const json: unknown = text.startsWith('{') ? JSON.parse(text) : text;
      return { status: response.statusCode ?? 0, json };
    });
  }

  /** The superuser's login at a node, at HAProxy or at PgBouncer. */
  async login(service: string, port = 5432) {
    const ssl = this.#tls !== null && {
      ca: this.#tls.ca,
      checkServerIdentity: (_host: string, shown: PeerCertificate) =>
        checkServerIdentity('127.0.0.1', shown),
    };
    return { host: await this.address(service), port, password: this.secret('superuser'), ssl };
  }

  async connect(service: string, port = 5432): Promise<pg.Client> {
    return connect(await this.login(service, port));
  }

  /** Waits until a node other than `not` says that it is primary. */
  async primary(not?: string, nodes: readonly string[] = NODES): Promise<string> {
    return waitFor(`a primary${not ? ` other than ${not}` : ''}`, 60_000, async (seen) => {
      const answers = await Promise.all(
        nodes.map(async (node) => {
          const status = await this.rest(node, '/primary').then(
            (answer) => answer.status,
            (error: Error) => error.message,
          );
          return { node, status };
        }),
      );
      seen(answers.map(({ node, status }) => `${node}: ${status}`).join(', '));
      return answers.find(({ node, status }) => status === 200 && node !== not)?.node;
    });
  }

  /** Waits until one node leads and all others stream from it. */
  async whole(): Promise<string> {
    return waitFor('a primary with two streaming standbys', 90_000, async (seen) => {
      const leader = await this.primary();
      const { json } = await this.rest(leader, '/patroni');
      seen(JSON.stringify(json));
      const { replication = [] } = json as { replication?: Walsender[] };
      // A copy that is being made streams as well, under another name.
      const standbys = replication.filter(
        (one) => one.state === 'streaming' && NODES.some((node) => node === one.application_name),
      );
      return standbys.length === 2 ? leader : false;
    });
  }
}

export const NODES = ['node1', 'node2', 'node3'] as const;
