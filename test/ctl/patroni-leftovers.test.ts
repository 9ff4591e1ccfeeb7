import { expect, it } from 'vitest';
import { leftoverVariables, namesAnotherCluster } from '../../src/ctl/patroni-leftovers.ts';

it("tells Patroni's variables from those that were set for Tenure", () => {
  const left = {
    PATRONICTL_CONFIG_FILE: '/etc/patroni/patroni.yml',
    DCS_URL: 'etcd3://a:2379',
    PATRONI_ETCD3_HOSTS: 'a:2379',
    PATRONI_CONSUL_HOST: 'a:8500',
    PATRONI_NAMESPACE: '/db',
    PATRONI_CONFIGURATION: '{}',
    PATRONI_RESTAPI_PASSWORD: 'x',
  };
  const own = {
    PATRONI_CTL_TOKEN: 't',
    TENURE_SCOPE: 'b',
    PATRONI_VERSION: '4',
    PATRONI_SCOPE: '',
  };
  const names = Object.keys(left);
  expect(leftoverVariables({ ...left, ...own }, true)).toEqual(names);
  expect(namesAnotherCluster({ ...left, ...own }, names)).toBe(false);
  expect(leftoverVariables({ ...left, ...own }, false)).toEqual(['PATRONICTL_CONFIG_FILE']);
  expect(namesAnotherCluster(left, ['PATRONICTL_CONFIG_FILE'])).toBe(true);
  for (const variables of [{ DCS_URL: 'tenure+https://a:8008' }, { TENURE_ETCD3_HOSTS: 'a' }]) {
    expect(leftoverVariables(variables, true)).toEqual([]);
    expect(namesAnotherCluster(variables, [])).toBe(true);
  }
});
