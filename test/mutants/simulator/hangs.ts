/** Breaks in what becomes of a leader that runs and serves nobody (rule F2; field D67). */
import type { FaultKind } from '../../sim/fault-kinds.ts';
import type { Variant } from './variant.ts';

const server: readonly FaultKind[] = ['server hangs', 'kill postmaster'];
const disk: readonly FaultKind[] = ['disk hangs', 'kill postmaster'];
const file = 'src/core/leader/unhealthy.ts';

export const hangVariants: readonly Variant[] = [
  {
    name: 'silence-ends-nothing',
    what: 'a server that hangs keeps its leadership (F2)',
    within: 250,
    kinds: server,
    edits: [
      {
        file,
        find: '[hung,',
        replace: '[(situation) => (hung(situation), null),',
      },
    ],
  },
  {
    name: 'hung-late',
    what: 'a server that hangs is given up after three times the stated silence (F2)',
    within: 500,
    kinds: server,
    edits: [
      {
        find: 'return silentMs >= hungAfterMs(limits) ? silentMs : null;',
        replace: 'return silentMs >= 3 * hungAfterMs(limits) ? silentMs : null;',
      },
    ],
  },
  {
    name: 'disk-ends-nothing',
    what: 'a disk that hangs leaves the leader in its place (D67)',
    within: 500,
    kinds: disk,
    edits: [
      {
        file,
        find: '[diskHangs,',
        replace: '[(situation) => (diskHangs(situation), null),',
      },
    ],
  },
  {
    name: 'hung-not-killed',
    what: 'the key goes while a server that hangs may come back to life (S1)',
    within: 500,
    kinds: server,
    edits: [
      {
        file,
        find: '? killAndResign()',
        replace: '? killAndResign().slice(2)',
      },
    ],
  },
];
