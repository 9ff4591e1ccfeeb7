/** Only the leader's own step may weaken synchronous_standby_names in the file (rule S2). */
import { describe, expect, it } from 'vitest';
import { PLACEHOLDER } from '../../../src/core/sync/quorum.ts';
import { SynchronousNames } from '../../../src/postgres/replication/standby-names.ts';

const line = (value: string): string => `synchronous_standby_names = '${value}'\n`;
const user = { parameters: { synchronous_standby_names: 'mine' }, synchronous: false };
const on = { parameters: { synchronous_standby_names: 'mine' }, synchronous: true };
const off = { parameters: {}, synchronous: false };
const value = (parameters: Readonly<Record<string, string>>): string | undefined =>
  parameters.synchronous_standby_names;

describe('while synchronous mode is on', () => {
  it("a new daemon keeps a running primary's names", () => {
    const names = new SynchronousNames();
    expect(value(names.parameters(on, 'primary', line('"n2"')))).toBe('"n2"');
  });

  it("the leader's names override the file", () => {
    const names = new SynchronousNames();
    names.set('"n3"');
    expect(value(names.parameters(on, 'primary', line('"n2"')))).toBe('"n3"');
  });

  it('S5: only a change from empty to non-empty waits for a checkpoint', () => {
    const names = new SynchronousNames();
    names.set('"n2"');
    names.parameters(on, 'primary', line('"n1"'));
    expect(names.first).toBeNull();
    names.parameters(on, 'primary', line(''));
    expect(names.first).toEqual({ checkpoint: null });
  });

  it('a standby starts with the placeholder, even a former primary', () => {
    const names = new SynchronousNames();
    expect(value(names.parameters(on, 'standby', line('"n2"')))).toBe(`"${PLACEHOLDER}"`);
    names.set('"n3"');
    expect(value(names.parameters(on, 'standby', ''))).toBe('"n3"');
    names.startsAsStandby();
    expect(value(names.parameters(on, 'standby', ''))).toBe(`"${PLACEHOLDER}"`);
  });

  it('D39: a crash ends the server, unless the user says otherwise', () => {
    const names = new SynchronousNames();
    const before = line('"n2"');
    expect(names.parameters(on, 'primary', before).restart_after_crash).toBe('off');
    const own = { ...on, parameters: { restart_after_crash: 'on' } };
    expect(names.parameters(own, 'primary', before).restart_after_crash).toBe('on');
  });
});

describe('when it is off', () => {
  it("the user's own names are kept", () => {
    const names = new SynchronousNames();
    expect(value(names.parameters(user, 'primary', line('mine')))).toBe('mine');
    expect(
      value(names.parameters(off, 'primary', line('mine').replace('mine', ''))),
    ).toBeUndefined();
  });

  it('S2: turned off, a primary keeps the names until the leader lets them go', () => {
    const names = new SynchronousNames();
    names.set('"n2"');
    expect(value(names.parameters(user, 'primary', line('"n2"')))).toBe('"n2"');
    names.set(null);
    expect(value(names.parameters(user, 'primary', line('"n2"')))).toBe('mine');
  });

  it('S2: a primary keeps them under a new daemon too', () => {
    const names = new SynchronousNames();
    expect(value(names.parameters(user, 'primary', line('"n2"')))).toBe('"n2"');
    expect(value(new SynchronousNames().parameters(off, 'primary', line('"n2"')))).toBe('"n2"');
  });

  it('a standby acknowledges nothing, so the names go at once', () => {
    const names = new SynchronousNames();
    expect(value(names.parameters(user, 'standby', line('"n2"')))).toBe('mine');
    expect(value(names.parameters(off, 'primary', line('')))).toBeUndefined();
  });

  it('S2: a file emptied by a power failure gets the placeholder until the leader sets names', () => {
    for (const emptied of ['', '\n', '\0\0\0']) {
      const names = new SynchronousNames();
      expect(value(names.parameters(on, 'primary', emptied))).toBe(`"${PLACEHOLDER}"`);
      names.set('"n2"');
      expect(value(names.parameters(on, 'primary', emptied))).toBe('"n2"');
    }
    expect(value(new SynchronousNames().parameters(on, 'primary', null))).toBe('mine');
  });
});
