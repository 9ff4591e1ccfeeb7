import { expect, it } from 'vitest';
import { Redactor } from '../../src/base/log/redact.ts';
import { isSecretPath } from '../../src/config/errors.ts';
import { WITHHELD, withheld } from '../../src/config/withheld-secrets.ts';
import { Mask } from '../../src/ctl/report/mask.ts';

const hiddenBy = (name: string) => ({
  log: JSON.stringify(new Redactor().fields({ [name]: 'x' })).includes('***'),
  error: isSecretPath([name]),
  report: JSON.stringify(new Mask(false).tree({ [name]: 'x' })).includes('***'),
  history: withheld('x', [name]) === WITHHELD,
});

it.each([
  'password',
  'passwd',
  'db_pwd',
  'auth',
  'credentials',
  'api_key',
  'repo1-cipher-pass',
  'repo1-s3-key-secret',
  'repo1-s3-token',
])('hides %s everywhere', (name) => {
  expect(hiddenBy(name)).toEqual({ log: true, error: true, report: true, history: true });
});

it.each(['password_encryption', 'secrets_dir', 'server_tokens', 'keyfile', 'repo1-s3-key-type'])(
  'shows %s everywhere',
  (name) => {
    expect(hiddenBy(name)).toEqual({ log: false, error: false, report: false, history: false });
  },
);

it('keeps a setting in the history whose name only mentions a password', () => {
  expect(hiddenBy('password_min_length').history).toBe(false);
});
