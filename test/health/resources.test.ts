/** The checks of disks, wraparound, connections, certificates and services, on a cluster of `init`. */
import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import type { MachineHealth, MachineReport } from '../../src/protocol/machine-services.ts';
import type { Disk, Limits } from '../../src/protocol/resources.ts';
import { type Changes, factsWith, known } from '../ctl/doctor/facts.ts';

const GB = 1024 ** 3;
const DAY_MS = 86_400_000;

const machine = (report: Partial<MachineReport>): Changes => ({
  facts: {
    services: known([
      { name: 'n2', address: '10.0.0.2', onlyVoter: false, services: [], ...report },
    ]),
  },
});
const reporting = (health: Partial<MachineHealth>): Changes =>
  machine({ health: { stopped: [], disks: known([]), certificates: [], proxies: [], ...health } });

const days = (from: number, to: number) => {
  const at = (count: number) => new Date(factsWith().now + count * DAY_MS).toISOString();
  return { notBefore: at(from), notAfter: at(to) };
};
const file = (name: string, from: number, to: number): Changes =>
  reporting({ certificates: [{ file: name, dates: days(from, to) }] });
const inUse = (from: number, to: number): Changes => ({
  n2: {
    certificates: ['restapi.certfile', 'etcd3.cert'].map((setting) => ({
      setting,
      ...days(from, to),
    })),
  },
});

const aged = (xid: number, horizons: Limits['horizons'] = []): Changes => ({
  primary: {
    resources: {
      limits: {
        oldDatabases: [{ name: 'app', allowsConnections: true, xid, multixact: 0 }],
        horizons,
      },
    },
  },
});
const FEEDBACK = {
  kind: 'feedback',
  name: 'far',
  pid: 1,
  database: null,
  age: 4e8,
  openSeconds: null,
} as const;

const disks = (uses: Disk['uses'], holders: Disk['holders']) => {
  const growth = { present: GB / 3600, over3Minutes: 0, over30Minutes: 0 };
  return known([
    { mount: '/', uses, freeBytes: 3 * GB, usedBytes: 97 * GB, inodes: null, growth, holders },
  ]);
};

it.each<[string, Changes, RegExp]>([
  [
    'a disk shared with etcd',
    {
      ...reporting({ disks: disks(['etcd'], [{ kind: 'etcd', name: '/e', bytes: 7 * GB }]) }),
      standby: {
        resources: { disks: disks(['data'], [{ kind: 'other', name: '/', bytes: 97 * GB }]) },
      },
    },
    /^warning disk.space .*\(data, etcd\) is 97% full.*in 3 hours.*\(90 GB\); etcd's data.*$/,
  ],
  [
    'a disk that has grown only in the last minute',
    { standby: { resources: { disks: disks(['data'], []) } } },
    /It has only just grown\. If that continues, at 1 GB an hour, it is full in 3 hours\./,
  ],
  ['an age that autovacuum has just reached', aged(2.1e8), /^$/],
  ["a remote standby's feedback", aged(4e8, [FEEDBACK]), /^warning wraparound.xid .*standby far/],
  [
    'an age near the limit',
    { ...aged(2e9), ...reporting({}) },
    /^error wraparound.xid .*PGPASSWORD=.* -d app -c VACUUM$/,
  ],
  [
    'only reserved connections left',
    { primary: { server: { connections: { used: 97 } } } },
    /^error connections.near-limit/,
  ],
  ['a certificate just before its renewal', file('machine.crt', -1, 1), /^$/],
  ['an overdue renewal', file('server.pem', -3, 1), /^warning certificates.expiring .*server.pem/],
  [
    "a company's certificate",
    reporting({ certificates: [{ file: 'server.pem', dates: days(-10, 10), isCompany: true }] }),
    /^warning certificates.expiring .*server.pem/,
  ],
  ['the CA', file('ca.crt', -900, 9), /^warning certificates.expiring .*rotate$/],
  ['diagnostics from before a renewal', { ...file('machine.crt', 0, 2), ...inUse(-3, -1) }, /^$/],
  [
    'a missed reload',
    { ...file('machine.crt', -40, 50), ...inUse(-85, 5) },
    /^warning .*machine.crt.*$/,
  ],
  [
    "an operator's certificate",
    { ...file('machine.crt', 0, 90), ...inUse(0, 5) },
    /restapi.certfile/,
  ],
  [
    'an expired machine',
    machine({ error: 'certificate has expired' }),
    /^error certificates.expired .*$/,
  ],
  [
    'a damaged file',
    reporting({ certificates: [{ file: 'ca.crt', dates: null }] }),
    /^error certificates.unreadable/,
  ],
  [
    'an HAProxy without Lua',
    reporting({ haproxyWithoutLua: true }),
    /^warning services.haproxy-rules HAProxy was built without Lua.*--rolling --pending$/,
  ],
  [
    'an edit that prevents the update of haproxy.cfg',
    reporting({ haproxyRules: { file: 'haproxy.cfg', why: 'it lacks a line' } }),
    /^warning services.haproxy-rules haproxy.cfg .*it lacks a line.*--rolling --pending$/,
  ],
  [
    'a suspended service',
    reporting({ stopped: [{ service: 'haproxy', frozen: true }] }),
    /-s CONT tenure-haproxy/,
  ],
  [
    'a stopped tenure-machine',
    machine({ error: 'refused' }),
    /^warning services.stopped .*restart tenure-machine/,
  ],
  [
    'a machine that is off',
    { ...machine({ error: 'no answer' }), standby: { state: 'unknown' } },
    /^$/,
  ],
])('%s', (_, changes, expected) => {
  const lines = examine(factsWith(changes))
    .findings.filter(({ id }) => /^(disk|wraparound|connections|certificates|services)/.test(id))
    .map(
      ({ severity, id, problem, remedy }) =>
        `${severity} ${id} ${problem} ${remedy.map((one) => one.command)}`,
    );
  expect(lines.join('\n')).toMatch(expected);
});
