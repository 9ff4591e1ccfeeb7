/** `edit-config` without a login for the REST API. */
import { expect, it } from 'vitest';
import { checkMembers } from '../../src/ctl/config/rollout.ts';

const view = { members: [{ name: 'db1', apiUrl: 'https://db1', tenure: {} }] };
const change = { before: {}, after: { postgresql: { parameters: { work_mem: '8MB' } } } };

function check(machines: object[] | null) {
  const session = {
    members: { send: async () => ({ status: 401, text: '{}', why: '' }) },
    terminal: { warn: () => undefined },
    machineProgress: async () => machines,
  };
  return checkMembers(session as never, view as never, change, true);
}

it('is refused on a witness, and goes on unchecked with a hand-written configuration', async () => {
  await expect(check([])).rejects.toThrow('run it on a database machine');
  expect((await check(null)).get('db1')).toContain('401');
});
