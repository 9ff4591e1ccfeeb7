/** The free space and inodes of the file systems that hold the data, the WAL, tablespaces and etcd. */

import { shortageOf } from '../../base/free-space.ts';
import { sudo } from '../../base/system-commands.ts';
import { durationText } from '../../base/time-left.ts';
import type { MemberStatus } from '../../protocol/cluster-status.ts';
import { type Disk, holderText, type SpaceHolder, sizeText } from '../../protocol/resources.ts';
import {
  diagnosticsOf,
  type Facts,
  need,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { shell } from '../remedies.ts';
import { freeingSteps } from './disk-remedies.ts';
import { checkReserve } from './disk-reserve.ts';

export const DISK_FINDINGS: FindingKinds = {
  'disk.ephemeral': {},
  'disk.full': { stopsWrites: 'fail' },
  'disk.inodes': {},
  'disk.space': {},
  'disk.temporary': {},
};

const USES = { data: 'data', wal: 'WAL', tablespace: 'tablespace', etcd: 'etcd' } as const;
/** A working slot or archive may hold a WAL segment. */
const LEAST_HOLDER_BYTES = 20 * 1024 ** 2;

export function* checkDisks(facts: Facts): Results {
  const machines = new Map<string, readonly Disk[]>();
  for (const { name, resources, stale } of (yield* need(null, facts.status))?.members ?? []) {
    if (resources) machines.set(name, (yield* need(name, resources.disks)) ?? []);
    else yield { member: name, reason: stale ?? 'it reports no disks' };
  }
  const reports = facts.services && (yield* need(null, facts.services));
  for (const { name, health, error } of reports ?? []) {
    if (!health) yield { member: name, reason: error ?? 'its tenure-machine reports no disks' };
    else
      for (const disk of (yield* need(name, health.disks)) ?? [])
        machines.set(name, withEtcd(machines.get(name) ?? [], disk));
  }
  for (const [name, disks] of machines)
    for (const disk of disks) {
      yield* checkReserve(facts, name, disk, () => spaceCause(facts, name, disk));
      yield* checkSpace(facts, name, disk);
      yield* checkInodes(name, disk);
      yield* checkEphemeral(name, disk);
    }
  for (const { name } of facts.members) yield* checkTemporary(facts, name);
}

function* checkTemporary(facts: Facts, member: string): Results {
  const fault = diagnosticsOf(facts, member)?.temporaryFault;
  if (fault === undefined) return;
  yield {
    id: 'disk.temporary',
    severity: 'error',
    member,
    subject: fault.path,
    problem: `${member} cannot write temporary files to ${fault.path} (${fault.error}).`,
    impact: `Commits and WAL archiving do not need that directory. Test restores, restores, upgrades and several checks fail on ${member}.`,
    remedy: [
      step(
        `On ${member}, find the largest entries, and delete those that nothing needs`,
        `${sudo(shell('du', '-xah', '--max-depth=1', fault.path))} | sort -h | tail`,
      ),
    ],
  };
}

/** On a shared file system, the daemon has counted etcd's files as `other`. */
function withEtcd(disks: readonly Disk[], etcd: Disk): Disk[] {
  const shared = disks.find(({ mount }) => mount === etcd.mount);
  if (shared === undefined) return [...disks, etcd];
  const added = etcd.holders?.filter(({ kind }) => kind !== 'other') ?? [];
  const addedBytes = added.reduce((sum, { bytes }) => sum + bytes, 0);
  const holders = shared.holders
    ?.map((one) => (one.kind === 'other' ? { ...one, bytes: one.bytes - addedBytes } : one))
    .concat(added);
  return disks.with(disks.indexOf(shared), { ...shared, uses: [...shared.uses, 'etcd'], holders });
}

function* checkSpace(facts: Facts, member: string, disk: Disk): Results {
  const severity = shortageOf(disk);
  if (severity === null) return;
  const { mount, freeBytes, usedBytes } = disk;
  const { text, remedy } = spaceCause(facts, member, disk);
  const percent = Math.floor((1000 * usedBytes) / (usedBytes + freeBytes)) / 10;
  yield {
    id: 'disk.space',
    severity,
    member,
    subject: mount,
    problem: `${titleOf(disk)} is ${percent}% full, with ${sizeText(freeBytes)} free. ${forecastOf(disk)} ${text}`,
    impact: impactOf(disk),
    remedy,
  };
}

/** A sentence about what holds the space, and the steps that free it. */
function spaceCause(facts: Facts, member: string, disk: Disk): { text: string; remedy: Step[] } {
  const { mount } = disk;
  const holders = notableHolders(disk, statusOf(facts, member));
  const text =
    holders.length > 0
      ? `The space is held by ${holders.map(holderText).join('; ')}.`
      : 'What holds the space is not known yet.';
  const causes = holders.length > 0 ? holders : [{ kind: 'other', name: mount, bytes: 0 } as const];
  return {
    text,
    remedy: [
      ...freeingSteps(facts, member, causes),
      step(`Or enlarge ${mount} on ${member}. Never delete files in pg_wal or in etcd's data.`),
    ],
  };
}

function notableHolders(
  { holders, usedBytes, freeBytes }: Disk,
  member?: MemberStatus,
): SpaceHolder[] {
  const least = Math.max(LEAST_HOLDER_BYTES, Math.min(usedBytes / 30, freeBytes / 4));
  const wal = holders?.find(({ kind }) => kind === 'wal');
  // A running server knows its slots better than their files do.
  const slots =
    wal &&
    member?.server?.slots?.map(({ name, retainedBytes }) => ({
      kind: 'slot' as const,
      name,
      bytes: Math.min(wal.bytes, retainedBytes ?? 0),
    }));
  const all = (holders ?? []).filter(({ kind }) => !slots || kind !== 'slot').concat(slots ?? []);
  const explainsWal = ({ kind, bytes }: SpaceHolder): boolean =>
    (kind === 'slot' || kind === 'unarchived') && bytes >= (wal?.bytes ?? 0) / 2;
  return all
    .filter((one) => one.bytes >= least && !(one === wal && all.some(explainsWal)))
    .sort((a, b) => b.bytes - a.bytes);
}

function forecastOf({ freeBytes, growth: { present, over3Minutes, over30Minutes } }: Disk): string {
  if (freeBytes < 1024 ** 2) return 'No time is left.';
  if (present === null) return 'Its rate of growth is not known yet.';
  const rate = Math.max(present, over30Minutes ?? 0);
  if (rate * 3600 < 1024 ** 2) return 'It is not growing at present.';
  const forecast = `${sizeText(rate * 3600)} an hour, it is full in ${durationText(freeBytes / rate)}.`;
  // One large file makes a high rate too, but does not go on growing.
  return Math.max(over3Minutes ?? 0, over30Minutes ?? 0) > rate / 10
    ? `At the present rate of ${forecast}`
    : `It has only just grown. If that continues, at ${forecast}`;
}

function* checkInodes(member: string, disk: Disk): Results {
  const { inodes, mount } = disk;
  if (inodes === null || inodes.free >= 0.05 * inodes.total) return;
  yield {
    id: 'disk.inodes',
    severity: inodes.free < 0.01 * inodes.total ? 'error' : 'warning',
    member,
    subject: mount,
    problem: `${titleOf(disk)} has ${inodes.free} of ${inodes.total} inodes free.`,
    impact: impactOf(disk),
    remedy: [
      step(
        `On ${member}, find the directories with the most files, and delete those that belong to neither PostgreSQL nor etcd`,
        `${sudo(shell('du', '-xS', '--inodes', mount))} | sort -n | tail`,
      ),
    ],
  };
}

function* checkEphemeral(member: string, disk: Disk): Results {
  if (!disk.ephemeral) return;
  yield {
    id: 'disk.ephemeral',
    severity: 'error',
    member,
    subject: disk.mount,
    problem: `${titleOf(disk)} belongs to the container, and is not a volume.`,
    impact: 'Its files are deleted when the container is recreated, as for a new image.',
    remedy: [
      step(
        disk.uses.every((use) => use === 'tablespace')
          ? 'Move the tables, indexes and databases to a tablespace on a volume with ALTER … SET TABLESPACE, and drop the old one.'
          : `Stop the container of ${member}, copy the directories to a volume with docker cp, and mount it at the same path.`,
      ),
    ],
  };
}

const titleOf = ({ mount, uses }: Disk): string =>
  `The file system ${mount} (${uses.map((use) => USES[use]).join(', ')})`;

function impactOf({ uses }: Disk): string {
  const effects: string[] = [];
  if (uses.includes('wal')) effects.push('PostgreSQL refuses writes or stops');
  else if (uses.some((use) => use !== 'etcd')) effects.push("PostgreSQL's writes fail");
  if (uses.includes('etcd')) effects.push("this machine's etcd member stops");
  return `When it is full, ${effects.join(', and ')}.`;
}
