import { expect, it } from 'vitest';
import { loadClient } from '../../src/config/client.ts';
import { storeAddress } from '../../src/config/component-options.ts';
import { type Loaded, loadConfig } from '../../src/config/index.ts';
import { file, MINIMAL } from './files.ts';

const HOSTS = 'hosts: 127.0.0.1:2379';
const fileWith = (etcd3: string): string => file(MINIMAL.replace(HOSTS, etcd3));
const load = (etcd3: string, variables = {}): Loaded => loadConfig(fileWith(etcd3), variables);

it.each(['srv', 'srv_domain', 'discovery_srv'])('etcd3.%s needs no hosts', (key) => {
  const { config, warnings } = load(`${key}: db.test`, { PATRONI_ETCD3_SRV_SUFFIX: 'blue' });
  expect(storeAddress(config)).toEqual({
    urls: [],
    srv: { domain: 'db.test', suffix: 'blue', httpsOnly: false },
  });
  expect(warnings).toEqual([]);
});

it.each(['false', '"off"', '""', '[]', '{}'])('etcd3.srv: %s is not set', (off) => {
  const { config } = load(`${HOSTS}\n  srv: ${off}\n  srv_suffix: ${off}`);
  expect(storeAddress(config)).toEqual({ urls: ['http://127.0.0.1:2379'] });
  expect(() => load(`srv: ${off}`)).toThrow('etcd3.hosts: required but not set');
});

it('warns about srv_suffix without srv', () => {
  expect(load(`${HOSTS}\n  srv_suffix: blue`).warnings).toEqual([
    'etcd3.srv_suffix has no effect: etcd3.srv is not set',
  ]);
});

it('tenurectl -d takes precedence over etcd3.srv', () => {
  const { store } = loadClient(
    { path: fileWith('srv: db.test'), storeUrl: '127.0.0.1:1', insecure: false },
    {},
  );
  expect([store.urls, store.srv]).toEqual([['http://127.0.0.1:1'], undefined]);
});
