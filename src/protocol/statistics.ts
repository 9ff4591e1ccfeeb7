/** What monitoring reads from one PostgreSQL server in one query. LSNs are bytes. No decision uses it. */
import type { Parsed } from './parsed.ts';
import type { Resources } from './resources.ts';
import type { statistics } from './status-schemas.ts';

export type Statistics = Parsed<typeof statistics>;
export type SenderStatistics = Statistics['senders'][number];

export type StatisticsResult = Pick<Resources, 'limits' | 'lockQueues' | 'noConnection'> &
  (
    | { readonly known: true; readonly value: Statistics }
    /** `serving`: the failure affects only monitoring, as a slow login or a full max_connections does. */
    | { readonly known: false; readonly why: string; readonly serving: boolean }
  );
