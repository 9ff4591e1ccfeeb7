import { expect, it } from 'vitest';
import { digestOf } from '../../../src/config/loaded-credentials.ts';
import { deliveryOf } from '../../../src/ctl/machines/secret/commands.ts';
import { useByRecord } from '../../../src/machines/secrets/daemon-use.ts';

const loaded = (folder?: string) => ({ 'tenure.secrets_dir': digestOf(folder) });

it.each([
  ['reads them', 'current', [7], { pid: 7, loaded: loaded('/secrets') }],
  ['has not reloaded', 'behind', [7], { pid: 7, loaded: loaded() }],
  ['is starting', 'behind', [8], { pid: 7, loaded: loaded('/secrets') }],
  ['is stopped', 'down', [], { pid: 7 }],
])('a machine with the files whose daemon %s is %s', (_case, state, running, record) => {
  const daemonSecrets = useByRecord(running, record, '/secrets');
  expect(
    deliveryOf({ known: true, value: { secrets: 'v1', daemonSecrets, problems: [] } }, 'v1').state,
  ).toBe(state);
});
