/** Accesses etcd through the members' REST API, so that roles and the audit log apply. */

import { messageOf } from '../base/errors.ts';
import type { MemberApi } from '../peers/member-api.ts';
import { ANSWER_MS, fieldsOf, refusalOf, stateOf } from '../peers/member-status.ts';
import { CtlError, Unconfirmed } from '../procedures/errors.ts';
import type { Session } from '../procedures/session.ts';
import { configHistorySchema } from '../protocol/config-history.ts';
import { type PublicKeys, publicKeysSchema } from '../protocol/public-keys.ts';
import { keysOf } from '../store/codec/keys.ts';
import { decodeView } from '../store/codec/view.ts';
import { leaderFirst } from './member-selection.ts';
import { isUnconfirmed, type Sent, sendToAny } from './refusals.ts';

type Store = Session['store'];
type Reads = Pick<Store, 'read' | 'leaseRemaining' | 'failovers'>;

/** Sessions that never contact etcd. Without `clusters`, the cluster is the one that `urls` serve. */
export async function sessionsThroughApi(
  shared: Pick<Session, 'clock' | 'members' | 'terminal'>,
  urls: readonly string[],
  clusters: readonly string[],
): Promise<Session[]> {
  const { members } = shared;
  const scopes = clusters.length > 0 ? clusters : [await scopeOf(members, urls)];
  return scopes.map((scope) => ({
    ...shared,
    scope,
    localApiUrl: urls[0],
    store: withWritesThroughApi(readsThroughApi(members, urls, scope), members),
  }));
}

/** From `/patroni`, which answers without etcd too. */
async function scopeOf(members: MemberApi, urls: readonly string[]): Promise<string> {
  const failures: string[] = [];
  for (const apiUrl of urls) {
    const { host: name } = new URL(apiUrl);
    const report = await stateOf({ members }, { name, apiUrl });
    if (typeof report !== 'string' && report.patroni?.scope) return report.patroni.scope;
    failures.push(`${name}: ${typeof report === 'string' ? report : 'it is not a Tenure daemon'}`);
  }
  throw new CtlError(`cannot read the cluster: ${failures.join('; ')}`);
}

/** Asks the first of `urls` that can answer. @throws CtlError none can, or the login is refused */
async function fetchKeys(members: MemberApi, urls: readonly string[]): Promise<PublicKeys> {
  const failures: string[] = [];
  for (const apiUrl of urls) {
    const { host: name } = new URL(apiUrl);
    const answer = await members
      .send({ name, apiUrl }, 'GET', 'api/db/keys', ANSWER_MS)
      .catch(messageOf);
    if (typeof answer === 'string') {
      failures.push(`${name}: ${answer}`);
      continue;
    }
    if (answer.status === 401) throw new CtlError(refusalOf(name, answer));
    const body = fieldsOf<{ patroni: unknown }>(answer.text);
    const { data } = publicKeysSchema().safeParse(body);
    if (data !== undefined) return data;
    failures.push(body.patroni ? `${name} runs Patroni` : refusalOf(name, answer));
  }
  throw new CtlError(`cannot read the cluster: ${failures.join('; ')}`);
}

function readsThroughApi(members: MemberApi, urls: readonly string[], scope: string): Reads {
  const failovers: { value: string | null } = { value: null };
  return {
    failovers,
    read: async () => {
      const { namespace, scope: found, revision, kvs } = await fetchKeys(members, urls);
      if (found !== scope)
        throw new CtlError(`the REST API at -d belongs to cluster ${found}, not to ${scope}`);
      const keys = keysOf(namespace, scope);
      failovers.value = kvs.find(({ key }) => key === keys.failovers)?.value ?? null;
      return decodeView(keys, revision, kvs);
    },
    leaseRemaining: () => needsEtcd('reading a lease'),
  };
}

export function withWritesThroughApi(reads: Reads, members: MemberApi): Store {
  const put = async (key: string, body: Record<string, unknown>): Promise<Sent> => {
    const candidates = leaderFirst(await reads.read());
    const sent = await sendToAny(members, candidates, 'PUT', `api/db/keys/${key}`, body);
    const { name, answer, repeated } = sent;
    // The conflict may be with this very write.
    if (isUnconfirmed(answer) || (repeated && answer.status === 409))
      throw new Unconfirmed(refusalOf(name, answer));
    return sent;
  };
  const replace = async (key: string, body: Record<string, unknown>): Promise<boolean> => {
    const { name, answer } = await put(key, body);
    if (answer.status !== 200 && answer.status !== 409) throw new CtlError(refusalOf(name, answer));
    return answer.status === 200;
  };
  return {
    read: () => reads.read(),
    leaseRemaining: (leaseId) => reads.leaseRemaining(leaseId),
    ...(reads.failovers && { failovers: reads.failovers }),
    writeFailover: () => needsEtcd('a request that no daemon takes'),
    deleteFailover: () => needsEtcd('cancelling a request without a daemon'),
    removeCluster: () => needsEtcd('removing a cluster'),
    writeProcedure: async (write) => {
      const { name, answer } = await put('procedure', { ...write });
      if (answer.status === 409) return null;
      const { modRevision } = fieldsOf<{ modRevision: number }>(answer.text);
      if (answer.status === 200 && modRevision !== undefined) return modRevision;
      throw new CtlError(refusalOf(name, answer));
    },
    writeDrained: async (member, drain) => {
      const { name, answer } = await put('drained', { name: member, drain });
      if (answer.status !== 200) throw new CtlError(refusalOf(name, answer));
    },
    replaceConfig: (config, modRevision, author) =>
      replace('config', { config, modRevision, command: author?.via }),
    readConfigHistory: async () => {
      const candidates = leaderFirst(await reads.read());
      const { name, answer } = await sendToAny(
        members,
        candidates,
        'POST',
        'api/db/config/history',
      );
      const { data } = configHistorySchema().safeParse(fieldsOf(answer.text));
      if (data === undefined) throw new CtlError(refusalOf(name, answer));
      return data.versions;
    },
    writeList: (list, record, modRevision) => replace(list, { record, modRevision }),
  };
}

function needsEtcd(what: string): Promise<never> {
  return Promise.reject(
    new CtlError(`${what} needs direct access to etcd; run tenurectl on a member, without a token`),
  );
}
