/** Facts of a healthy cluster: n1 leads, n2 and n3 confirm commits, and machine N runs the etcd member eN. */
import { DRAINED_TAGS } from '../../../../src/core/model/drain.ts';
import type { ClusterView, SyncKey } from '../../../../src/core/model/model.ts';
import type { DrainFacts } from '../../../../src/ctl/maintenance/drain/facts.ts';
import type { State } from '../../../../src/peers/member-status.ts';
import type { LiveMember } from '../../../../src/procedures/members.ts';
import type { EtcdVoter } from '../../../../src/protocol/etcd-voters.ts';
import { decodeMember } from '../../../../src/store/codec/members.ts';
import { cluster } from '../../../core/observations.ts';

type Fields = Readonly<Record<string, unknown>>;

export interface Situation {
  readonly leader?: string | null;
  readonly members?: readonly string[];
  readonly sync?: readonly string[];
  /** The standbys that the leader's PostgreSQL waits for. Default: `sync`. */
  readonly confirming?: readonly string[];
  readonly config?: Fields;
  /** They have their key, and have applied it unless `keys` says otherwise. */
  readonly drained?: readonly string[];
  /** Fields of the member keys. */
  readonly keys?: Readonly<Record<string, Fields>>;
  readonly live?: Readonly<Record<string, State>>;
  readonly silent?: readonly string[];
  readonly etcdLeader?: string;
  readonly etcdDown?: readonly string[];
  readonly view?: Partial<ClusterView>;
  readonly facts?: Partial<DrainFacts>;
}

const LSN = 1e9;
const etcdOf = (member: string): string => member.replace('n', 'e');

export function factsOf(name: string, situation: Situation = {}): DrainFacts {
  const { leader = 'n1', members: names = ['n1', 'n2', 'n3'], drained = [] } = situation;
  const { sync = names.filter((one) => one !== leader) } = situation;
  const members = names.map((one) => memberOf(one, { ...situation, leader, sync }));
  const values = { synchronous_mode: 'quorum', ...situation.config };
  const view = cluster({
    members,
    leader:
      leader === null ? null : { name: leader, leaseId: '1', createRevision: 1, modRevision: 1 },
    config: { kind: 'valid', values, modRevision: 1 },
    sync: values.synchronous_mode ? ({ leader, standbys: sync, quorum: 0 } as SyncKey) : null,
    drained: drained.map((one) => ({ name: one, since: null, etcd: [etcdOf(one)] })),
    ...situation.view,
  });
  const voters = ['e1', 'e2', 'e3'].map(
    (id): EtcdVoter => ({
      id,
      name: id,
      hosts: [id.replace('e', 'n')],
      local: id === etcdOf(name),
      healthy: !situation.etcdDown?.includes(id),
      leader: id === situation.etcdLeader,
    }),
  );
  return {
    name,
    timeoutMs: 300_000,
    view,
    members,
    leader: members.find((one) => one.name === leader) ?? null,
    etcd: { known: true, value: voters },
    unsteady: [],
    reads: null,
    writes: null,
    backup: { known: true, value: false },
    ...situation.facts,
  };
}

function memberOf(name: string, situation: Situation): LiveMember {
  const { leader, sync = [], confirming = sync, drained, keys, live, silent } = situation;
  const role = name === leader ? 'primary' : 'replica';
  const key = {
    conn_url: `postgres://${name}:5432/postgres`,
    api_url: `http://${name}:8008/patroni`,
    state: 'running',
    role,
    ...(role === 'replica' && { replication_state: 'streaming' }),
    tags: drained?.includes(name) ? DRAINED_TAGS : {},
    tenure: { version: '1' },
    ...keys?.[name],
  };
  const own: State =
    role === 'primary'
      ? {
          xlog: { location: LSN },
          replication: confirming.map((one) => ({ application_name: one, sync_state: 'quorum' })),
        }
      : { replication_state: 'streaming', xlog: { replayed_location: LSN } };
  const answer = silent?.includes(name)
    ? { live: {}, error: 'timed out' }
    : { live: { state: 'running', role, ...own, ...live?.[name] }, error: null };
  const record = decodeMember(JSON.stringify(key), () => {});
  return { ...record, name, leaseId: '1', modRevision: 1, ...answer };
}
