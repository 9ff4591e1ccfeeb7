/** What `tenurectl` needs of a configuration: a member's own file, a small one, or no file at all. */
import { describe, expect, it } from 'vitest';
import { type ClientOptions, loadClient } from '../../src/config/client.ts';
import { file, MINIMAL } from './files.ts';

function load(text: string | null, options: Partial<ClientOptions> = {}, environment = {}) {
  const path = text === null ? undefined : file(text);
  return loadClient({ path, storeUrl: undefined, insecure: false, ...options }, environment);
}

describe('the configuration of a client', () => {
  it('may be that of a member', () => {
    const login = 'restapi:\n  authentication: {username: admin, password: secret}\n';
    const config = load(MINIMAL.replace('restapi:\n', login));
    expect(config).toMatchObject({
      scope: 'bench',
      namespace: '/service',
      store: { urls: ['http://127.0.0.1:2379'] },
      credentials: { username: 'admin', password: 'secret' },
      tls: { insecure: false },
    });
  });

  it('says whether the member takes part in backups', () => {
    expect(load(MINIMAL).hasBackupSection).toBe(false);
    expect(load(`${MINIMAL}\ntenure: {backup: {repository: /b}}\n`).hasBackupSection).toBe(true);
  });

  it('may have scope, etcd3 and ctl alone', () => {
    const text = `
scope: main
namespace: /db/
etcd3: {hosts: 'a:1,b:2', username: u, password: p}
ctl: {insecure: on, authentication: {username: x, password: y}}`;
    expect(load(text)).toMatchObject({
      scope: 'main',
      namespace: '/db/',
      store: { urls: ['http://a:1', 'http://b:2'], username: 'u', password: 'p' },
      credentials: { username: 'x', password: 'y' },
      tls: { insecure: true },
    });
    expect(load('etcd3: {host: a}', { insecure: true })).toMatchObject({
      scope: null,
      credentials: null,
      tls: { insecure: true },
    });
  });

  it.each([
    ['etcd3://db:2479/prod', ['http://db:2479'], '/prod'],
    ['https://db:443', ['https://db:443'], '/service'],
    ['//db', ['http://db:2379'], '/service'],
    ['[::1]:2479', ['http://[::1]:2479'], '/service'],
  ])('may be the address %s, without any file', (storeUrl, urls, namespace) => {
    expect(load(null, { storeUrl })).toMatchObject({ store: { urls }, namespace, scope: null });
  });

  it.each(['https://db:443', 'http://db:80', 'https://db:2379'])(
    'reads the address %s from the file with its port',
    (url) => expect(load(`etcd3: {url: '${url}'}`).store.urls).toEqual([url]),
  );

  it('takes another address with the login and the protocol of the file', () => {
    const text = "etcd3: {hosts: 'a:1', url: 'https://a:1', username: u, password: p}";
    expect(load(text, { storeUrl: 'b:2' }).store).toMatchObject({
      urls: ['https://b:2'],
      username: 'u',
    });
  });

  it('takes variables over the file', () => {
    const environment = { PATRONI_SCOPE: 'other', TENURE_ETCD3_HOSTS: 'c:3' };
    expect(load(MINIMAL, {}, environment)).toMatchObject({
      scope: 'other',
      store: { urls: ['http://c:3'] },
    });
  });

  it.each([
    [null, undefined, /no file found; use -c FILE, or -d etcd3:.*on a machine of the cluster/],
    ['scope: x', undefined, /etcd3 is required, but it is not set/],
    ['etcd: {host: a}', undefined, /etcd3 is required, but only etcd is configured/],
    ['etcd3: {hosts: http}\nscope: [1]', undefined, /scope: found a list, allowed: text/],
    ['etcd3: {username: u}', undefined, /etcd3.hosts: required but not set, allowed: host:port/],
    [null, 'consul://a:1', /-d\/--dcs-url:\s+found "consul:\/\/a:1", allowed: etcd3:/],
    [null, 'etcd3://u:p@a:1', /found "etcd3:\/\/\*\*\*@a:1", allowed/],
  ])('%j with -d %s is refused with what is allowed', (text, storeUrl, why) => {
    expect(() => load(text, { storeUrl })).toThrow(why);
  });
});
