import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { killAllIn, PostgresServer, withLab } from '../../support/lab/index.ts';

const segmentIds = () =>
  readFileSync('/proc/sysvipc/shm', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/)[1]);

function sharedMemory(server: PostgresServer) {
  const maps = readFileSync(`/proc/${server.process?.pid}/maps`, 'utf8');
  const segment = /(\d+) +\/SYSV/.exec(maps)?.[1] ?? 'none';
  const files = maps.match(/\/dev\/shm\/PostgreSQL\.\d+/g) ?? [];
  return () => ({ segment: segmentIds().includes(segment), files: files.some(existsSync) });
}

test.each(['running', 'killed', 'misconfigured'])(
  'closing a lab frees the shared memory of a %s server',
  async (state) => {
    const left = await withLab(async (lab) => {
      const server = await PostgresServer.start(lab, { name: 'a' });
      const held = sharedMemory(server);
      if (state === 'killed') await killAllIn(server.dataDir);
      if (state === 'misconfigured') await server.query("ALTER SYSTEM SET shared_buffers = '7TB'");
      expect(held()).toEqual({ segment: true, files: true });
      return held;
    });
    expect(left()).toEqual({ segment: false, files: false });
  },
);
