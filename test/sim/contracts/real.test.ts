/** What the agent relies on, of the implementations that it really has. */
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, vi } from 'vitest';
import { startApi } from '../../../src/api/http/server.ts';
import { RealClock } from '../../../src/base/clock.ts';
import { HttpPeers } from '../../../src/peers/peers.ts';
import { NodeStateFile } from '../../../src/state/node-state.ts';
import { Scene } from '../../api/operating.ts';
import { opened } from '../../api/serving.ts';
import { plainAccess } from '../../peers/plain-access.ts';
import { describeClock } from './clock.ts';
import { describeJournal } from './journal.ts';
import { type Daemon, describePeers } from './peers.ts';

const machine = vi.hoisted(() => ({ boots: 0 }));
vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>();
  const readFile = async (path: string, encoding: 'utf8'): Promise<string | Buffer> =>
    path.endsWith('/boot_id') ? `boot ${machine.boots}` : fs.readFile(path, encoding);
  return { ...fs, readFile };
});

describe('the real clock', () => {
  describeClock(() => new RealClock());
});

describe('the journal on disk', () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'tenure-contract-'));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));
  const life = async (): Promise<NodeStateFile> => {
    const complain = (text: string): void => {
      throw new Error(text);
    };
    const journal = new NodeStateFile(join(folder, 'state'), complain, new RealClock(), 'n1');
    await journal.load();
    return journal;
  };
  describeJournal(() => ({
    life,
    boot: () => {
      machine.boots += 1;
      return life();
    },
  }));
});

describe('members that are asked over HTTP', () => {
  describePeers(() => ({ peers: new HttpPeers(plainAccess), serve, standing, nobody }));

  const urlOf = (port: number): string => `http://127.0.0.1:${port}/patroni`;

  async function serve(daemon: Daemon): Promise<string> {
    const snapshot = (): ReturnType<Daemon['snapshot']> => daemon.snapshot();
    const api = await startApi({
      status: { snapshot },
      host: '127.0.0.1',
      port: 0,
      freshen: () => daemon.freshen(),
      operator: { ...new Scene().operator, snapshot, agree: (request) => daemon.agree(request) },
    });
    opened.push(api);
    return urlOf(api.port);
  }

  async function standing(): Promise<string> {
    const server = await listening();
    opened.push(server);
    return urlOf((server.address() as AddressInfo).port);
  }

  /** A port that was free a moment ago. */
  async function nobody(): Promise<string> {
    const server = await listening();
    const { port } = server.address() as AddressInfo;
    await new Promise((resolve) => server.close(resolve));
    return urlOf(port);
  }

  function listening(): Promise<Server> {
    const server = createServer((socket) => socket.resume().on('error', () => undefined));
    return new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(server)));
  }
});
