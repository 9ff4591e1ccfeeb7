import { expect, it, vi } from 'vitest';
import { askMachine } from '../../../src/machines/protocol.ts';
import { machineServices } from '../../../src/machines/services-client.ts';
import type { Machine } from '../../../src/machines/settings.ts';

vi.mock('../../../src/machines/protocol.ts', { spy: true });

it('reports the restart of tenure-machine only once that process has exited', async () => {
  const request = { service: 'machine', instance: 'first' } as const;
  vi.mocked(askMachine)
    .mockResolvedValueOnce({ known: true, value: { obstacle: null } })
    .mockResolvedValueOnce({
      known: true,
      value: { services: [{ ...request, ready: true, outdated: null }] },
    })
    .mockResolvedValue({ known: false, why: 'read ECONNRESET' });
  const services = machineServices({} as Machine);
  expect(await services.restart('127.0.0.1', request)).toBeNull();
  expect((await services.inspect('127.0.0.1')).services).toEqual([]);
});
