/** Which changes of `/status` wake a standby. */
import { expect, it } from 'vitest';
import { keysOf } from '../../src/store/codec/keys.ts';
import { Hints } from '../../src/store/hints.ts';

it.each(['consumer_slots', 'failover_slots'])(
  'wakes for a change of %s, not of a position',
  (field) => {
    const keys = keysOf('/service', 'demo');
    const hints = new Hints(keys, () => false);
    const wakes = (status: object): boolean =>
      hints.of([{ key: keys.status, value: JSON.stringify(status), modRevision: 1 }]) !== null;
    expect(wakes({ optime: 1, logical: { [field]: ['feed'] } })).toBe(true);
    expect(wakes({ optime: 2, logical: { [field]: ['feed'] } })).toBe(false);
    expect(wakes({ optime: 3 })).toBe(true);
  },
);
