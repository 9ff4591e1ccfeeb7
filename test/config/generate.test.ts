import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { configOf, sampleConfig } from '../../src/config/generate.ts';

const generate = (listenAddresses: string) =>
  parse(
    configOf({
      version: '15',
      dataDir: '/data',
      configDir: '/data',
      binDir: null,
      listenAddresses,
      port: 5432,
      clusterName: '',
      user: 'postgres',
      settings: {},
      hba: [],
      ident: [],
    }),
  );

it.each([
  ['localhost,192.0.2.11', '192.0.2.11'],
  ['127.0.1.1, ::1, db1.example', 'db1.example'],
  ['localhost,2001:db8::1', '[2001:db8::1]'],
])('advertises the address in %s that other members can reach', (listen, host) => {
  expect(generate(listen)).toMatchObject({
    postgresql: { connect_address: `${host}:5432` },
    restapi: { connect_address: `${host}:8008` },
  });
});

it.each(['*', '0.0.0.0,::', 'localhost', ''])("uses the machine's address for '%s'", (listen) => {
  expect(generate(listen).postgresql.connect_address).toMatch(/^[1-9][\d.]+:5432$/);
});

it.each([
  ['192.0.2.11', '192.0.2.11', '0.0.0.0'],
  ['2001:db8::11', '[2001:db8::11]', '[::]'],
])('writes a sample for a machine at %s', (address, host, wildcard) => {
  expect(parse(sampleConfig(address))).toMatchObject({
    restapi: { listen: `${wildcard}:8008`, connect_address: `${host}:8008` },
    postgresql: { listen: `${wildcard}:5432`, connect_address: `${host}:5432` },
  });
});
