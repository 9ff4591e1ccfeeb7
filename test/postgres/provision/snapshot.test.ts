/** A bootstrap from a snapshot of a large disk, whose crash recovery may take any time. */
import { expect, it, vi } from 'vitest';
import type { Parts } from '../../../src/postgres/parts.ts';
import type { StartRequest } from '../../../src/postgres/process/start.ts';
import { startRestored } from '../../../src/postgres/provision/custom-bootstrap.ts';
import { never, noProgress } from '../lab.ts';

const requests = vi.hoisted((): StartRequest[] => []);
vi.mock('../../../src/postgres/process/start.ts', () => ({
  startServer: async (_parts: Parts, request: StartRequest) => requests.push(request),
}));

/** Starts the restored cluster and returns its temporary pg_hba rules. */
async function start(address: string): Promise<readonly string[] | null> {
  const parts = {
    options: { superuser: { username: 'postgres' } },
    places: { dataDir: '/nowhere', hba: '/nowhere/pg_hba.conf' },
    listen: { addresses: [address], port: 5432 },
    configuration: { settings: { parameters: {}, pgHba: null } },
  } as unknown as Parts;
  const program = {
    name: 'snapshot',
    command: '',
    options: {},
    noParameters: true,
    keepData: true,
  };
  const method = { program, recoveryConf: null, keepRecoveryConf: false };
  await startRestored(parts, method, noProgress, never);
  return parts.configuration.settings.pgHba;
}

it('allows hours for recovery', async () => {
  await start('127.0.0.1');
  expect(requests).toMatchObject([{ as: 'primary' }]);
  expect(requests[0]?.timeoutMs).toBeGreaterThan(12 * 3_600_000);
});

it('lets the daemon in, whatever address a name has', async () => {
  expect(await start('10.0.0.1')).toContain('host all "postgres" 10.0.0.1/32 trust');
  expect(await start('localhost')).toContain('host all "postgres" samehost trust');
});
