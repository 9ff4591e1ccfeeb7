import { describe, expect, it } from 'vitest';
import { settingsOf } from '../../src/client/options.ts';
import type { ClusterOptions } from '../../src/client/types.ts';

describe('the options of the client', () => {
  it('takes hosts in every form', () => {
    const { hosts } = settingsOf({
      hosts: ['a', ' b:1', '[::1]:2', '::2', { host: 'c', port: '3' }, '/run/pg:4'],
      port: 9,
    });
    expect(hosts.map(({ name }) => name).join()).toBe('a:9,b:1,[::1]:2,[::2]:9,c:3,/run/pg:4');
  });

  it('takes endpoints in every form', () => {
    const { endpoints } = settingsOf({ endpoints: 'a:1, https://b/patroni,http://c/prefix/' });
    expect(endpoints.join()).toBe('http://a:1/cluster,https://b/cluster,http://c/prefix/cluster');
  });

  it('takes a connection string with several hosts', () => {
    const connectionString =
      'postgresql://u:p%2F@ss@a:1,b:2/shop?sslmode=no-verify&application_name=x';
    expect(settingsOf({ connectionString })).toMatchObject({
      hosts: [{ name: 'a:1' }, { name: 'b:2' }],
      pool: {
        user: 'u',
        password: 'p/@ss',
        database: 'shop',
        application_name: 'x',
        ssl: { rejectUnauthorized: false },
      },
    });
    expect(settingsOf({ connectionString, hosts: 'c:3' }).hosts).toMatchObject([{ name: 'c:3' }]);
  });

  it.each([
    [undefined, 'the options must be an object'],
    [{}, 'set endpoints'],
    [{ hosts: 'a', endpoints: 'b' }, 'not both'],
    [{ hosts: [] }, 'hosts must be a non-empty array'],
    [{ host: 'a' }, 'unknown option "host"; did you mean hosts?'],
    [{ hosts: ['a', 'b:99999'] }, 'hosts[1]: port must be an integer from 1 to 65535'],
    [{ hosts: [null] }, 'hosts[0] must be'],
    [{ hosts: ['postgres://u:hunter2@a'] }, 'hosts[0] must be'],
    [{ endpoints: ['postgres://u:hunter2@a'] }, 'endpoints[0] must be an http or https URL'],
    [{ endpoints: 'a', endpointTls: { key: 'hunter2' } }, 'endpointTls is not usable'],
    [{ connectionString: 'postgres://u:1/hunter2@a/b' }, 'percent-encoded'],
    [{ hosts: 'a', password: ['hunter2'] }, 'password must be a string or a function'],
    [{ hosts: 'a', maxLagBytes: Number.NaN }, 'maxLagBytes must be a number'],
    [{ hosts: 'a', failoverTimeoutMillis: 2 ** 31 }, 'failoverTimeoutMillis must be an integer'],
    [{ hosts: 'a', pipeline: true }, 'not supported'],
  ])('rejects %j', (options, message) => {
    const parse = () => settingsOf(options as ClusterOptions);
    expect(parse).toThrow(message);
    expect(parse).not.toThrow('hunter2');
  });
});
