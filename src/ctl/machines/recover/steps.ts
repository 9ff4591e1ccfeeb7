/** The steps of a confirmed recovery. Each can be repeated, and only `promote` lets a member be elected. */

import { join } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { createEmpty, exists, fileMode, writeAtomically } from '../../../base/files.ts';
import { writeJson } from '../../../base/json-file.ts';
import { logCommand } from '../../../base/system-commands.ts';
import { waitsForDelay } from '../../../core/model/delayed-standby.ts';
import { formatLsn, parseLsn } from '../../../core/model/lsn.ts';
import { NAMESPACE } from '../../../machines/cluster.ts';
import { rotationOfRoles, setRolePasswords } from '../../../machines/postgres/role-passwords.ts';
import { isStandby, localSql } from '../../../machines/postgres/sql.ts';
import { recoveryFiles } from '../../../machines/recovery/files.ts';
import { releaseHold, takeHold } from '../../../machines/recovery/hold.ts';
import type { KeptKeys } from '../../../machines/recovery/kept-keys.ts';
import { daemonConfig } from '../../../machines/recovery/local-server.ts';
import { switchEtcd } from '../../../machines/recovery/switch.ts';
import { LocalState } from '../../../machines/rotation/local-state.ts';
import { readMachine } from '../../../machines/settings.ts';
import { localTimelines, readHistory } from '../../../postgres/wal/history.ts';
import { type Step, waitFor } from '../../../procedures/step-list.ts';
import { followSteps } from '../../../procedures/step-loop.ts';
import { drainedKey } from '../../../store/codec/drained-keys.ts';
import { keysOf } from '../../../store/codec/keys.ts';
import * as ready from '../readiness.ts';
import type { Host } from '../setup/install.ts';
import { failoverTo } from './new-keys.ts';
import type { RecoveryRecord } from './record.ts';
import { askAddress } from './survey.ts';

const REPORT_MS = 10_000;

/** Reports the loss. Null: it is not accepted. */
type GiveUp = ((text: string) => void) | null;

export interface RecoveryHost extends Host {
  /** Seconds. */
  readonly timeout: number;
}

/** The index of the step that requests the promotion. */
export const PROMOTION_STEP = 3;

/** @param mayGiveUp the operator accepts the loss of announced commits that cannot be replayed */
export function recoverySteps(
  context: RecoveryHost,
  record: RecoveryRecord,
  mayGiveUp: boolean,
): Step[] {
  const { by: name } = record.hold;
  const giveUp = mayGiveUp ? (text: string) => context.terminal.warn(`Warning: ${text}.`) : null;
  const wait = (...conditions: ready.Condition[]) =>
    ready.waitStep(context, '', ...conditions).run();
  return [
    { title: 'Set the old etcd aside, and found a new one', run: () => found(context, record) },
    { title: "Copy the cluster's keys into it", run: () => wait(writesKeys(record)) },
    {
      title: `Start ${name} as a standby${record.replaysArchive ? ', and replay the archive' : ''}`,
      run: async () => {
        await releaseHold(context.layout, record.hold.time);
        if (record.replaysArchive) await replay(context, record, giveUp);
      },
    },
    {
      title: `Promote ${name}`,
      run: async () => {
        await wait(requestsPromotion(record));
        await wait(ready.postgresRuns, hasAnnouncedCommit(record, giveUp));
        await wait(hasOwnPasswords);
      },
    },
    {
      title: 'Wait for the proxies and the other survivors',
      run: async () => {
        await wait(survivorsFollow(record), ready.etcdRests, ready.machinesAgree);
        if (!record.isStandbyCluster)
          await wait(ready.proxyReachesPrimary, ready.poolerReachesPrimary);
      },
    },
  ];
}

async function found(
  { layout, terminal, timeout }: RecoveryHost,
  record: RecoveryRecord,
): Promise<void> {
  const { hold, notice, recoveries, values } = record;
  const files = recoveryFiles(layout);
  const machine = await readMachine(layout);
  await writeJson(files.notices, { recoveries });
  // An interrupted run may have let the new etcd start.
  if (machine.cluster.recovered_at === notice.time) await takeHold(machine, hold);
  await writeJson(files.keys, {
    source: 'copy',
    recoveredAt: notice.time,
    revision: 0,
    values,
  } satisfies KeptKeys);
  await switchEtcd(machine, hold, notice, () => undefined);
  // A standby chooses its timeline when it starts, and the daemon keeps it from asking the archive then.
  const { data_dir: dataDir } = daemonConfig(layout).postgresql;
  for (const [name, text] of Object.entries(record.histories))
    await writeAtomically(join(dataDir, 'pg_wal', name), text, await fileMode(dataDir));
  await createEmpty(layout.foundEtcd, 0o600);
  await writeJson(files.hold, { ...hold, allowsEtcd: true });
  const founded = async () =>
    (await exists(layout.foundEtcd)) ? 'tenure-etcd has not founded the new etcd' : null;
  await waitFor(terminal, founded, timeout);
}

/** One transaction, which changes nothing once a member has been elected. */
const writesKeys =
  ({ values }: RecoveryRecord): ready.Condition =>
  async ({ etcd, machine }, { voters }) => {
    if (voters.join() !== machine.address)
      return `another etcd answers, with the voters ${voters.join(', ')}`;
    await etcd.replace(keysOf(NAMESPACE, machine.scope).elected, 0, values);
    return null;
  };

async function replay(
  { layout, terminal, timeout }: RecoveryHost,
  { commit }: RecoveryRecord,
  giveUp: GiveUp,
): Promise<void> {
  const sql = await localSql(await readMachine(layout));
  const target = commit?.lsn ?? 0;
  let shownAt = clock.now();
  const { kind, why } = await followSteps(
    {
      observe: () =>
        sql('SELECT pg_last_wal_replay_lsn()::text').then(
          ([row]) => parseLsn(String(row?.[0])),
          messageOf,
        ),
      next: (lsn) =>
        typeof lsn === 'string'
          ? { kind: 'wait', why: lsn }
          : {
              kind: lsn > target ? 'done' : 'wait',
              why: `replay is at ${formatLsn(lsn)} of ${formatLsn(target)}`,
            },
      act: async () => undefined,
    },
    {
      clock,
      timeout,
      show: (text) => {
        if (clock.now() - shownAt < REPORT_MS) return;
        shownAt = clock.now();
        terminal.say(`      waiting: ${text}`);
      },
    },
  );
  if (kind === 'done') return;
  const text = `the replay of the archive makes no progress: ${why}`;
  if (giveUp !== null) return giveUp(text);
  throw new Error(
    `${text}. See ${logCommand('tenure@main')}, and run this command again; --ignore-archive gives up the rest`,
  );
}

/** A lost machine that has returned since the plan stops when it gets the notice. */
const requestsPromotion =
  ({ notice }: RecoveryRecord): ready.Condition =>
  async ({ etcd, machine }, { view }) => {
    if (view.elected !== null) return null;
    const answers = await Promise.all(
      [...notice.lost, ...notice.kept]
        .filter(({ address }) => address !== machine.address)
        .map(({ address }) => askAddress(machine, address, [])),
    );
    const primary = answers.find(({ isPrimary }) => isPrimary);
    if (primary) return `the machine at ${primary.address} runs a primary; switch it off`;
    const keys = keysOf(NAMESPACE, machine.scope);
    await etcd.replace(keys.elected, 0, {
      [drainedKey(keys, machine.name)]: null,
      [keys.failover]: failoverTo(machine.name),
    });
    return null;
  };

/** Another member may lead by now, if the command is continued much later. */
const hasAnnouncedCommit =
  ({ commit, isStandbyCluster }: RecoveryRecord, giveUp: GiveUp): ready.Condition =>
  async ({ machine }, { view }) => {
    if (view.leader === null) return 'no member is elected yet';
    if (isStandbyCluster || view.leader.name !== machine.name) return null;
    if (await isStandby(await localSql(machine)))
      return { busy: `${machine.name} is replaying its WAL` };
    const wal = join(daemonConfig(machine.layout).postgresql.data_dir, 'pg_wal');
    const { entries } = await readHistory(wal, (await localTimelines(wal)).at(-1) ?? 1);
    const end = entries.at(-1)?.switchLsn ?? 0;
    if (commit === null || end > commit.lsn) return null;
    const text = `${machine.name} was promoted at ${formatLsn(end)}, BEFORE the announced commit at ${formatLsn(commit.lsn)}`;
    if (giveUp === null) return `${text}; --ignore-archive accepts that`;
    giveUp(text);
    return null;
  };

/** The archive may have replayed a rotation whose passwords only the lost machines knew. */
const hasOwnPasswords: ready.Condition = async ({ machine }) => {
  const [sql, { used }] = [await localSql(machine), await new LocalState(machine.layout).read()];
  if (!(await isStandby(sql)) && (await rotationOfRoles(machine, sql)) > used)
    await setRolePasswords(machine, sql, used);
  return null;
};

const survivorsFollow =
  ({ hold }: RecoveryRecord): ready.Condition =>
  (_cluster, { registry, view, members, voters }) => {
    for (const { name, address, witness } of registry.machines) {
      if (name === view.leader?.name || !hold.survivors.some((one) => one.name === name)) continue;
      const member = view.members.find((one) => one.name === name);
      const lost = `if it is lost, run tenurectl member remove ${name}`;
      if (member?.state === 'creating replica') return { busy: `${name} is being cloned` };
      const needNotStream = witness || (member && (member.tags.nostream || waitsForDelay(member)));
      if (!needNotStream && member?.replicationState !== 'streaming')
        return `${name} does not stream yet; check that tenure@main runs there or, ${lost}`;
      if (voters.length < 3 && !members.some((one) => one.address === address && one.name !== ''))
        return `${name} has no etcd member yet; check that tenure-etcd runs there or, ${lost}`;
    }
    return null;
  };
