/** `config-history` and `revert-config` in a cluster where only the commands record. */
import { beforeEach, describe, expect, it } from 'vitest';
import { withoutSecrets } from '../../src/config/withheld-secrets.ts';
import { commandAuthor } from '../../src/ctl/config/author.ts';
import type { ListedChange } from '../../src/ctl/config/history.ts';
import { Scene } from './scene.ts';

let scene: Scene;
beforeEach(async () => {
  scene = await Scene.of();
});

const config = async () => JSON.parse((await scene.value('config')) ?? '');
const changes = async (): Promise<ListedChange[]> =>
  JSON.parse(await scene.said('config-history', '-f', 'json'));
const revert = (...args: string[]) => scene.run('revert-config', '--force', ...args);

/** Returns the new revision. */
async function write(values: Record<string, unknown>, command = 'edit-config'): Promise<string> {
  const current = async () => (await changes())[0]?.revision ?? 0;
  await scene.session.store.replaceConfig(values, await current(), commandAuthor(command));
  return String(await current());
}

describe('config-history', () => {
  it('names each changed key and list item', async () => {
    await write({ ttl: 30, postgresql: { pg_hba: ['a', 'b'] } });
    await write({ ttl: 40, postgresql: { pg_hba: ['c', 'a'] }, slots: { one: {} } });
    expect((await changes())[0]?.difference).toEqual([
      '+ postgresql.pg_hba[]: "c"',
      '- postgresql.pg_hba[]: "b"',
      '+ slots.one: {}',
      '- ttl: 30',
      '+ ttl: 40',
    ]);
  });

  it('says what is unknown about a write that nobody saw', async () => {
    await write({ ttl: 30 });
    await scene.put('config', '{"ttl":50}');
    expect(await scene.said('config-history')).toMatch(
      /^Revision \d+ \(current\), at an unknown time before .*\n.*unknown author.*\n.*30\n.*50\n.*may combine several/,
    );
  });

  it('lists 50 changes, each with its difference', async () => {
    for (let n = 1; n <= 55; n++) await write({ n });
    expect((await changes()).slice(49)).toMatchObject([{ difference: ['- n: 5', '+ n: 6'] }]);
  });

  it('prints no control characters', async () => {
    await write({}, 'x\nRevision 1\u001b[2J');
    expect(await scene.said('config-history')).toContain('x Revision 1 [2J\n');
  });
});

describe('revert-config', () => {
  it('asks, and returns to the version from before the first record', async () => {
    const before = await config();
    await scene.run('edit-config', '--force', '-s', 'ttl=40', '-p', 'jit=off');
    scene.person.answers = ['n', 'y'];
    await scene.run('revert-config');
    expect(await config()).toMatchObject({ ttl: 40 });
    await scene.run('revert-config');
    expect(await config()).toEqual(before);
  });

  const state = { pause: true, standby_cluster: { host: 'a' } };
  it.each([
    [state, {}],
    [{}, state],
  ])('does not bring back the state %j over %j', async (earlier, present) => {
    await write({ ttl: 30, ...earlier });
    await write({ ttl: 40, ...present });
    await revert();
    expect(await config()).toEqual({ ttl: 30, ...present });
    expect(scene.person.warnings.join()).toMatch(/pause stays.*standby_cluster stays/);
  });

  it('replaces an invalid /config, and keeps the last pause', async () => {
    const first = await write({ ttl: 30 });
    await write({ ttl: 40, pause: true });
    await scene.put('config', 'ttl: 50');
    await revert('--to', first);
    expect(await config()).toEqual({ ttl: 30, pause: true });
  });

  it('warns of a slot that it drops', async () => {
    await write({ slots: { kept: null } });
    await write({ slots: { kept: null, added: null } });
    await revert();
    expect(await config()).toEqual({ slots: { kept: null } });
    expect(scene.person.warnings).toEqual([expect.stringContaining('slot added will be dropped')]);
  });

  it('refuses unknown revisions, and those before migrate-config', async () => {
    await expect(revert()).rejects.toThrow('no earlier version');
    await write({ ttl: 40 }, 'migrate-config');
    await expect(revert()).rejects.toThrow('migrate-config moved');
    await expect(revert('--to', '9999')).rejects.toThrow('revision 9999 is not recorded');
    await expect(revert('--to', '1e1')).rejects.toThrow('Expected a revision');
    expect(await config()).toEqual({ ttl: 40 });
  });
});

describe('a secret', () => {
  const ldap = (password: string) => `host all all all ldap ldapbindpasswd=${password}`;

  it.each([
    { pg_hba: [ldap('"a hunter2"'), 'host all all all radius radiussecrets=hunter2'] },
    { postgresql: { authentication: { superuser: 'postgres:hunter2' } } },
    { parameters: { 'app.api_key': 'hunter2', ssl_passphrase_command: 'echo hunter2' } },
    { tenure: { backup: { options: { 'repo1-s3-key-secret': 'hunter2' } } } },
    { commands: ['AZURE_KEY=hunter2 push', 'curl -u a:hunter2', 'get ftp://a:hunter2@b/%f'] },
    { method: [{ password: 'hunter2' }, 'clone --token hunter2'] },
  ])('is not recorded: %j', async (values) => {
    await write(values);
    const recorded = JSON.stringify(await scene.session.store.readConfigHistory());
    expect(recorded).toContain('(secret withheld)');
    expect(recorded).not.toContain('hunter2');
  });

  it('is not suspected in ordinary settings', () => {
    const values = {
      parameters: { password_encryption: 'md5', ssl_key_file: '/a.key' },
      pg_hba: ['host all all all password'],
      tenure: { backup: { option_files: { 'repo1-s3-key': '/etc/key' } } },
    };
    expect(withoutSecrets(values)).toEqual(values);
  });

  it.each([
    [['new', ldap('two')], [ldap('two'), 'old'], 'the items with a secret stay'],
    [['new'], ['new'], 'the key stays'],
  ])('comes from the present list %j in a return', async (present, expected, warning) => {
    await write({ ttl: 30, rules: [ldap('one'), 'old'], password: 'one' });
    await write({ ttl: 40, rules: present });
    await revert();
    expect(await config()).toEqual({ ttl: 30, rules: expected });
    expect(scene.person.warnings[0]).toContain(warning);
  });

  it('is not overwritten by its placeholder', async () => {
    const revision = await write({ rules: [ldap('one')] });
    scene.person.typed = await scene.said('config-history', '--show', revision);
    await expect(scene.run('edit-config', '--force', '--replace', '-')).rejects.toThrow(
      'put in the real value',
    );
  });
});
