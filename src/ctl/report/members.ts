/** Finds the members and witnesses, and gets each one's folder from its daemon, or else from its tenure-machine. */
import { messageOf } from '../../base/errors.ts';
import { hostOf, httpsUrl } from '../../machines/layout.ts';
import { askMachine, REPORT, STATUS } from '../../machines/protocol.ts';
import type { Machine } from '../../machines/settings.ts';
import { fieldsOf, lacksRoute, type MemberAddress, refusalOf } from '../../peers/member-status.ts';
import { REPORT_PART_MS } from '../../postgres/exec/report-part.ts';
import type { Session } from '../../procedures/session.ts';
import { Collection, type Folder, type Part, unpack } from './collection.ts';
import type { Mask } from './mask.ts';

/** Longer than for other commands, because a report is often about an overloaded machine. */
const ANSWER_MS = 15_000;
const PART_MS = REPORT_PART_MS + ANSWER_MS;
const PATRONI = 'it runs Patroni';
/** Each member's own view, which Tenure also serves without etcd. */
const VIEWS = ['cluster', 'config', 'history', 'api/db/node'];

export interface Target extends MemberAddress {
  /** Where its tenure-machine listens. */
  readonly address?: string;
}

export interface Means {
  readonly scope: string;
  /** Null: the configuration is unusable. */
  readonly session: Pick<Session, 'members'> | null;
  readonly machine: Machine | null;
  readonly mask: Mask;
  readonly queryText: boolean;
}

/**
 * @param members from several sources, the most reliable first
 * @param names of the machines by address, as far as they are known
 */
export function targetsOf(
  members: readonly MemberAddress[],
  machine: Machine | null,
  names: ReadonlyMap<string, string>,
): Target[] {
  const targets = new Map<string, Target>();
  for (const { name, apiUrl } of members)
    if (!targets.get(name)?.apiUrl) targets.set(name, { name, apiUrl });
  if (machine === null) return [...targets.values()];
  for (const address of [machine.address, ...machine.peers]) {
    const member = members.find(({ apiUrl }) => hostOf(apiUrl ?? '') === address);
    const name =
      address === machine.address ? machine.name : (names.get(address) ?? member?.name ?? address);
    const apiUrl = targets.get(name)?.apiUrl ?? httpsUrl(address, machine.ports.rest);
    targets.set(name, { name, apiUrl, address });
  }
  return [...targets.values()];
}

/** @param local the part that tenurectl has collected itself, if the target is this machine */
export async function memberFolder(
  means: Means,
  target: Target,
  local: Part | null,
): Promise<Folder & { readonly name: string }> {
  const into = new Collection(means.mask);
  const failures: string[] = [];
  const attempt = (source: string, answer: Promise<unknown>): Promise<Part | null> =>
    answer
      .then((body) => checked(unpack(body), means.scope, target))
      .catch((error: unknown) => {
        failures.push(`${source}: ${messageOf(error)}`);
        return null;
      });
  const silence = await addViews(into, means, target).then(() => null, messageOf);
  let part = silence === null ? await attempt('its daemon', fromDaemon(means, target)) : null;
  if (local !== null) part = { ...local, files: { ...part?.files, ...local.files } };
  if (part === null && means.machine && target.address) {
    part = await attempt('its tenure-machine', fromMachine(means.machine, target.address));
    if (part?.witness === false && means.queryText)
      into.lack('query text', 'only the daemon sends it');
  }
  if (silence !== null && !part?.witness) into.lack("the daemon's status", silence);
  if (part === null)
    into.lack(
      'configuration and logs',
      [...failures, 'run tenurectl report on that machine'].join('; '),
    );
  return {
    name: part?.name ?? target.name,
    files: { ...part?.files, ...into.files },
    missing: { ...into.missing, ...part?.missing },
  };
}

function checked<Sender extends { scope?: string; name?: string }>(
  sender: Sender,
  scope: string,
  target: Target,
): Sender {
  const { name = target.name } = sender;
  if (sender.scope === scope && [name, target.address].includes(target.name)) return sender;
  throw new Error('its address leads to another server');
}

/** @throws Error the daemon does not answer */
async function addViews(
  into: Collection,
  { session, scope }: Means,
  target: Target,
): Promise<void> {
  if (session === null) throw new Error('tenurectl has no usable configuration');
  const get = (path: string) => session.members.send(target, 'GET', path, ANSWER_MS);
  const state = fieldsOf<{ patroni: { scope: string } }>((await get('patroni')).text);
  checked(state.patroni ?? {}, scope, target);
  await into.add('api/patroni.json', () => state);
  await Promise.all(
    VIEWS.map((path) =>
      into.add(`api/${path.replace('api/db/', '')}.json`, async () => {
        const answer = await get(path);
        // The body of /api/db/node is that of a health check with one more field.
        if (lacksRoute(answer) && !('monitor' in fieldsOf(answer.text))) throw new Error(PATRONI);
        if (answer.status !== 200) throw new Error(refusalOf('it', answer));
        return JSON.parse(answer.text);
      }),
    ),
  );
}

async function fromDaemon({ session, queryText }: Means, target: Target): Promise<unknown> {
  const answer = await session?.members.send(target, 'POST', 'api/db/report', PART_MS, {
    queryText,
  });
  if (answer === undefined || lacksRoute(answer)) throw new Error(PATRONI);
  if (answer.status !== 200) throw new Error(refusalOf('it', answer));
  return fieldsOf(answer.text);
}

async function fromMachine(machine: Machine, address: string): Promise<unknown> {
  // A machine that is off must not cost the time of a collection.
  const status = await askMachine(machine, address, { ...STATUS, timeoutMs: ANSWER_MS }, {});
  const answer = status.known ? await askMachine(machine, address, REPORT, {}) : status;
  if (!answer.known) throw new Error(answer.why);
  return answer.value;
}
