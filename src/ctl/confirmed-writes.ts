/** Keeps a command from reporting a failure for a write that etcd has stored without answering in time. */
import { isDeepStrictEqual } from 'node:util';
import { isDrained } from '../core/model/drain.ts';
import type { ClusterView } from '../core/model/model.ts';
import { Unconfirmed } from '../procedures/errors.ts';
import type { Session } from '../procedures/session.ts';
import { StoreUnavailable } from '../store/keyvalue.ts';
import { outcomeOfWrite } from '../store/unconfirmed-write.ts';

const LIST = 'tenurectl list';

/** Compares as JSON, which has no undefined. */
function isStoredAs(stored: unknown, wanted: unknown): boolean {
  const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null));
  return isDeepStrictEqual(plain(stored), plain(wanted));
}

/** @param look see {@link outcomeOfWrite} */
export async function confirmed<T>(
  { clock, store }: Pick<Session, 'clock' | 'store'>,
  write: Promise<T>,
  check: string,
  look: (view: ClusterView) => T | undefined,
): Promise<T> {
  try {
    return await write;
  } catch (error) {
    const isUnknown =
      error instanceof Unconfirmed || (error instanceof StoreUnavailable && error.mayHaveHappened);
    if (!isUnknown) throw error;
    return await outcomeOfWrite(clock, error, () => store.read().then(look), check);
  }
}

/** A compare-and-set whose key has another value by now can no longer take effect, and counts as refused. */
export function withConfirmedWrites(session: Session): Session {
  const { store } = session;
  const writes: Session['store'] = {
    read: () => store.read(),
    leaseRemaining: (leaseId) => store.leaseRemaining(leaseId),
    ...(store.failovers && { failovers: store.failovers }),
    readConfigHistory: () => store.readConfigHistory(),
    recordConfig: async (...change) => await store.recordConfig?.(...change),
    replaceConfig: (values, revision, author) =>
      confirmed(
        session,
        store.replaceConfig(values, revision, author),
        'tenurectl show-config',
        (view) => {
          const { config } = view;
          if (config.kind === 'absent' || config.modRevision === revision) return undefined;
          return config.kind === 'valid' && isStoredAs(config.values, values);
        },
      ),
    writeList: (list, value, revision) =>
      confirmed(session, store.writeList(list, value, revision), 'tenurectl doctor', (view) => {
        const { modRevision = revision, ...stored } = view[list] ?? {};
        return modRevision === revision ? undefined : isStoredAs(stored, value);
      }),
    writeFailover: (request) =>
      confirmed(session, store.writeFailover(request), LIST, ({ failover }) => {
        const fields = ['leader', 'candidate', 'scheduledAt'] as const;
        return fields.every((field) => failover?.[field] === request[field]) || undefined;
      }),
    deleteFailover: (revision) =>
      confirmed(session, store.deleteFailover(revision), LIST, ({ failover }) =>
        failover?.modRevision === revision ? undefined : failover === null,
      ),
    writeDrained: async (name, drain) => {
      const write = store.writeDrained(name, drain).then(() => true);
      await confirmed(session, write, LIST, (view) =>
        isDrained(view, name) === (drain !== null) ? true : undefined,
      );
    },
    writeProcedure: (write) => {
      const { record, modRevision } = write;
      // The next heartbeat follows soon.
      if (record === undefined) return store.writeProcedure(write);
      return confirmed(session, store.writeProcedure(write), LIST, ({ procedure }) => {
        if ((procedure?.modRevision ?? 0) === modRevision) return undefined;
        return procedure?.runner === record?.runner ? (procedure?.modRevision ?? 0) : null;
      });
    },
    removeCluster: async () => {
      const write = store.removeCluster().then(() => true);
      await confirmed(session, write, LIST, ({ config, initialize }) =>
        config.kind === 'absent' && initialize.kind === 'absent' ? true : undefined,
      );
    },
  };
  return { ...session, store: writes };
}
