/** The running agent of n1 over the parts that a test gives: without other members, guard and disk. */
import { noGuard } from '../../src/fence/guard.ts';
import { Runtime, type RuntimeOptions } from '../../src/ha/runtime.ts';

type Given = 'clock' | 'store' | 'postgres' | 'policy';

export function runtimeOf(
  parts: Readonly<Record<Given, unknown>>,
  log: RuntimeOptions['log'] = () => undefined,
): Runtime {
  const nothing = async (): Promise<void> => undefined;
  const others = {
    identity: { scope: 'demo', name: 'n1', connUrl: 'postgres://n1:5432/postgres', apiUrl: '' },
    peers: { ask: async () => [] },
    decisions: { append: () => undefined },
    nodeState: {
      boot: '',
      node: { promotedHere: [], promotionAsked: null, leaseId: null, promise: null },
      recordTimelineOwner: nothing,
      recordLease: nothing,
      recordLeaseMove: nothing,
      recordFailsafePromise: nothing,
      promoting: nothing,
      promotionNotRequested: nothing,
    },
    guard: noGuard,
    log,
  };
  return new Runtime({ ...others, ...parts } as unknown as RuntimeOptions);
}
