/** A watch on one etcd member. It does not reconnect, and ends as soon as that member stops serving. */
import { connectivityState, type Metadata } from '@grpc/grpc-js';
import type { Etcd3, ICallable } from 'etcd3';
import type { Change } from '../keyvalue.ts';
import type { Endpoint } from './endpoint.ts';
import { prefixRange } from './etcd.ts';
import { changesOf, type Stream } from './watch.ts';

export interface WatchListener {
  onCreated(): void;
  onChange(changes: readonly Change[]): void;
}

/** Resolves when the watch has ended. */
export async function watchMember(
  endpoint: Endpoint,
  etcd: Etcd3,
  prefix: string,
  listener: WatchListener,
): Promise<void> {
  const { pool } = etcd as unknown as { pool: ICallable<unknown> };
  const { stream, channel } = await pool.withConnection('Watch', ({ client, metadata }) => {
    // Without this, a member that has lost its quorum keeps the stream open and reports nothing.
    const requiresLeader = metadata.clone();
    requiresLeader.set('hasleader', 'true');
    const service = client as unknown as { watch(metadata: Metadata): Stream };
    return { stream: service.watch(requiresLeader), channel: client.getChannel() };
  });
  await new Promise<void>((resolve) => {
    const end = (): void => {
      forget();
      stream.cancel();
      resolve();
    };
    const forget = endpoint.onSuspect(end);
    stream.on('error', end).on('end', end);
    stream.on('data', (answer) => {
      if (answer.canceled) return end();
      if (!answer.created) return listener.onChange(changesOf(answer));
      if (channel.getConnectivityState(false) !== connectivityState.READY) return end();
      // An etcd that shuts down sends GOAWAY, and then waits for its open streams.
      channel.watchConnectivityState(connectivityState.READY, Number.POSITIVE_INFINITY, end);
      listener.onCreated();
    });
    stream.write({ create_request: prefixRange(prefix) });
  });
}
