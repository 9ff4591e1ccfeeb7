/** Decoding of the switchover marker, and reuse of the last view for unchanged keys. */
import { describe, expect, it } from 'vitest';
import { keysOf } from '../../../src/store/codec/keys.ts';
import { decodeView, ViewCache } from '../../../src/store/codec/view.ts';
import type { KeyValue } from '../../../src/store/keyvalue.ts';

const keys = keysOf('service', 'demo');
const kv = (key: string, value: string, modRevision = 2): KeyValue => ({
  key,
  value,
  createRevision: 1,
  modRevision,
  leaseId: null,
});
const one = kv(`${keys.members}n1`, '{"state":"running","role":"primary"}');
const two = kv(`${keys.members}n2`, '{"state":"running","role":"replica"}');

describe('the switchover marker', () => {
  const marker = kv(keys.handover, '{"leader":"n1","floor_lsn":900,"candidate":"n2"}', 50);
  const later = (key: string, revision: number) => kv(key, '{"optime":900}', revision);
  const seen = (...others: KeyValue[]) => decodeView(keys, 99, [marker, ...others]).handover;

  it('is valid until there is a new leader', () => {
    expect(seen()?.candidate).toBe('n2');
    expect(seen(later(keys.status, 50), kv(keys.history, '[]', 7))?.candidate).toBe('n2');
    expect(seen(later(keys.config, 60), later(keys.failover, 60))?.candidate).toBe('n2');
  });

  it('is ignored after a write by a leader, although Patroni does not delete it', () => {
    expect(seen(kv(keys.leader, 'n2', 51))).toBeNull();
    expect(seen(later(keys.status, 51))).toBeNull();
    expect(seen(kv(keys.history, '[]', 51))).toBeNull();
  });
});

describe('successive views', () => {
  it('reuse the last view if no key has changed, at any revision', () => {
    const before = new ViewCache();
    const first = decodeView(keys, 5, [one, two], null, before);
    expect(decodeView(keys, 5, [{ ...one }, { ...two }], null, before)).toBe(first);
    const later = decodeView(keys, 6, [{ ...one }, { ...two }], null, before);
    expect(later).toEqual({ ...first, revision: 6 });
    expect(later.members).toBe(first.members);
  });

  it('show changes and reuse unchanged members', () => {
    const before = new ViewCache();
    const first = decodeView(keys, 5, [one, two], null, before);
    const changed = kv(two.key, '{"state":"stopped","role":"replica"}', 6);
    const later = decodeView(keys, 6, [one, changed], null, before);
    expect(later.members.map(({ state }) => state)).toEqual(['running', 'stopped']);
    expect(later.members[0]).toBe(first.members[0]);
    expect(decodeView(keys, 7, [one], null, before).members.map(({ name }) => name)).toEqual([
      'n1',
    ]);
  });

  it('report an etcd reset only while the warning is passed in', () => {
    const before = new ViewCache();
    decodeView(keys, 5, [one], null, before);
    expect(decodeView(keys, 5, [one], 'went back', before).problems).toEqual(['went back']);
    expect(decodeView(keys, 5, [one], null, before).problems).toEqual([]);
  });
});
