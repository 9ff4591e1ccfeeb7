import { describe, expect, it } from 'vitest';
import {
  type Applicant,
  admit,
  EMPTY_REGISTRY,
  type Entry,
  parseToken,
  vacated,
  withoutMachine,
  withToken,
} from '../../src/machines/registry.ts';

const applicant = (name: string, host: number): Applicant => ({
  name,
  address: `10.0.0.${host}`,
  witness: false,
  request: `key of ${name}`,
});
const open = withToken(EMPTY_REGISTRY, 'secret', { uses: 2, expires: 1000 }, 0);
const one = admit(open, 'secret', applicant('db-1', 1), 0);
const two = admit(one, 'secret', applicant('db2', 2), 0);

describe('a join token', () => {
  it('is stored only as a hash', () => {
    expect(JSON.stringify(two)).not.toContain('secret');
  });

  it('admits the stated number of machines, until it expires', () => {
    expect(two.machines.map(({ slot }) => slot)).toEqual([1, 2]);
    expect(() => admit(two, 'secret', applicant('db3', 3), 0)).toThrow('used up');
    expect(() => admit(one, 'secret', applicant('db2', 2), 1000)).toThrow('expired');
    expect(() => admit(one, 'other', applicant('db2', 2), 0)).toThrow('not valid');
  });

  it('lets an interrupted join continue, but only with the same key and role', () => {
    const again = applicant('db2', 2);
    expect(admit(two, 'secret', again, 0)).toBe(two);
    expect(() => admit(two, 'secret', { ...again, request: 'other' }, 0)).toThrow('used up');
    expect(() => admit(two, 'secret', { ...again, witness: true }, 0)).toThrow('used up');
    expect(() => admit(two, 'other', again, 0)).toThrow('not valid');
  });

  it('is not repeated in the error for a truncated one', () => {
    expect(() => parseToken('tenure1.abcdef')).toThrow(/^the token is incomplete(?!.*abcdef)/);
  });
});

describe('the registry', () => {
  it.each([applicant('DB_1', 2), applicant('db2', 1)])('refuses a second %j', (other) => {
    expect(() => admit(one, 'secret', other, 0)).toThrow('db-1 (10.0.0.1) already has');
  });

  it("gives a removed machine's name, address and slot to a new key only", () => {
    const removed = withoutMachine(one, one.machines[0] as Entry);
    expect(vacated(removed, 'name')).toEqual(['db-1']);
    expect(() => admit(removed, 'secret', applicant('db-1', 1), 0)).toThrow('was removed');
    const replaced = admit(removed, 'secret', { ...applicant('db-1', 1), request: 'new' }, 0);
    expect(replaced.machines).toMatchObject([{ name: 'db-1', slot: 1 }]);
    expect([...vacated(replaced, 'name'), ...vacated(replaced, 'address')]).toEqual([]);
  });
});
