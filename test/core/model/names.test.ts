/** Member names that PostgreSQL changes, because they are longer than 63 bytes or not ASCII. */
import { describe, expect, it } from 'vitest';
import { remember } from '../../../src/core/memory/memory.ts';
import type { Member } from '../../../src/core/model/model.ts';
import { applicationName, nameKey, slotName } from '../../../src/core/model/names.ts';
import { syncEligibility } from '../../../src/core/sync/eligibility.ts';
import { parseRequirement } from '../../../src/core/sync/quorum.ts';
import { parseConninfo, primaryConninfo } from '../../../src/postgres/sql/conninfo.ts';
import * as given from '../observations.ts';
import { done, inForce, leading, named, sender } from '../sync/synchronous-scenes.ts';

const UMLAUT = 'pg-münchen';
const LONG = `pg-${'0123456789'.repeat(7)}`;
const OTHER = `${LONG}-b`;

describe('the application name of a member', () => {
  it('is the member name if PostgreSQL keeps that unchanged', () => {
    for (const name of ['n2', 'Pg-2.example.org', 'x'.repeat(63)])
      expect(applicationName(name)).toBe(name);
  });

  it('is otherwise a unique name that PostgreSQL keeps unchanged', () => {
    const names = [UMLAUT, 'pg-mänchen', LONG, OTHER].map(applicationName);
    expect(new Set(names).size).toBe(names.length);
    for (const name of names) {
      expect(name).toMatch(/^[a-z0-9_]{1,63}$/);
      expect(applicationName(name)).toBe(name);
    }
    expect(nameKey(UMLAUT.toUpperCase())).toBe(nameKey(UMLAUT));
  });

  it('is what its standby connects with', () => {
    const upstream = { name: 'n1', host: 'h', port: 5432 };
    const conninfo = primaryConninfo(UMLAUT, upstream, { username: 'r' }, '/p', 15);
    expect(parseConninfo(conninfo).get('application_name')).toBe(applicationName(UMLAUT));
  });
});

describe.each([UMLAUT, LONG])('a synchronous standby called %s', (name) => {
  const streams = sender(applicationName(name), { slotName: slotName(name) });
  const members: readonly Member[] = [given.member('n1', { role: 'primary' }), given.member(name)];
  const names = `"${applicationName(name)}"`;

  it('has its application name in synchronous_standby_names and its member name in /sync', () => {
    const bent = { members, senders: [streams] };
    expect(done(leading({ ...bent, sync: named([]) }))).toContain(`names ${names}`);
    const required = { ...bent, names, memory: inForce(names) };
    expect(done(leading({ ...required, sync: named([]) }))).toContain(`sync n1:${name}/0@40`);
    const steps = done(leading({ ...required, sync: named([name]) }));
    expect(steps.filter((step) => /^(?:sync|names|end) /.test(step))).toEqual([]);
  });

  it('is known to have confirmed something', () => {
    const seen = leading({ members, senders: [streams], names, sync: named([name]) });
    const { now, cluster, postgres, lease, memory } = seen;
    const look = { now, name: 'n1', cluster, postgres, lease, job: null, ended: null };
    const { standbys } = remember(memory, look).streaming;
    expect(standbys[nameKey(name)]).toMatchObject({ flushLsn: 5000 });
  });
});

it('does not confuse two members whose names have the same prefix', () => {
  const view = {
    settings: given.settings({ synchronousMode: 'on' }),
    cluster: { sync: named([LONG]) },
  };
  expect([LONG, OTHER].map((name) => syncEligibility(name, view))).toEqual(['alone', 'no']);
  expect(
    parseRequirement(`2 ("${applicationName(LONG)}","${applicationName(OTHER)}")`)?.count,
  ).toBe(2);
});
