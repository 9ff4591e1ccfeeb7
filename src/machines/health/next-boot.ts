/** What would keep this machine's services from starting after a reboot. The daemon examines its own files. */
import { existsSync } from 'node:fs';
import { open, readlink, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { accessStamp } from '../../base/users/exposure.ts';
import type { StartObstacle } from '../../protocol/files.ts';
import { formerManages } from '../adoption/files.ts';
import { readEtcdFile } from '../etcd/data-directory.ts';
import { checkHaproxyFile } from '../haproxy/edit.ts';
import { isPgBouncerOn } from '../pgbouncer/connection.ts';
import { type Machine, readMachine } from '../settings.ts';
import { findProgram } from '../system/programs.ts';
import { servicesOf } from '../system/services.ts';

export class NextBoot {
  readonly #machine: Machine;
  /** Of the files that HAProxy has last accepted. */
  #haproxyStamp = '';

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Never rejects. */
  async obstacles(): Promise<StartObstacle[]> {
    const { layout, witness, cluster } = this.#machine;
    if (existsSync(layout.removed)) return [];
    const hasPgBouncer = !witness && isPgBouncerOn(layout);
    const files = [
      ...[layout.machine, layout.key, layout.request],
      ...(cluster.own_etcd ? [layout.etcd] : []),
      ...(witness ? [] : [layout.caKey, layout.passwords, layout.haproxy]),
      ...(hasPgBouncer ? [layout.pgbouncer, layout.pgbouncerUsers] : []),
    ];
    const programs = [
      ...(cluster.own_etcd ? ['etcd'] : []),
      ...(witness ? [] : ['haproxy']),
      ...(hasPgBouncer ? ['pgbouncer'] : []),
    ];
    const absent = [
      ...(await Promise.all(files.map(unreadable))).flat(),
      ...programs.filter((name) => findProgram(name) === null).map(notInstalled),
    ];
    if (absent.length > 0) return absent;
    return [
      ...(await rejected(layout.machine, () => readMachine(layout))),
      ...(cluster.own_etcd ? await rejected(layout.etcd, () => readEtcdFile(layout)) : []),
      ...(witness ? [] : await rejected(layout.haproxy, () => this.#checkHaproxy())),
    ];
  }

  /** The units that systemd would not start at boot. There are none in a container, or below `--root`. */
  async disabledUnits(): Promise<string[]> {
    const { layout } = this.#machine;
    const hasUnits = existsSync(join(layout.units, 'tenure-machine.service'));
    if (!hasUnits || existsSync(layout.removed) || formerManages(layout)) return [];
    const wanted = servicesOf(this.#machine)
      .map(({ unit }) => unit)
      .filter((unit) => unit !== 'tenure-pgbouncer' || isPgBouncerOn(layout));
    const disabled: string[] = [];
    for (const unit of wanted) {
      const link = join(layout.units, 'multi-user.target.wants', `${unit}.service`);
      if ((await readlink(link).catch(() => null)) === null) disabled.push(unit);
    }
    return disabled;
  }

  async #checkHaproxy(): Promise<void> {
    const { haproxy, haproxyScript, haproxyClients } = this.#machine.layout;
    const stamp = await accessStamp([haproxy, haproxyScript, haproxyClients]);
    if (stamp !== this.#haproxyStamp) await checkHaproxyFile(haproxy);
    this.#haproxyStamp = stamp;
  }
}

async function unreadable(subject: string): Promise<StartObstacle[]> {
  try {
    await (await open(subject)).close();
    return [];
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EACCES') {
      const uid = (await stat(subject).catch(() => null))?.uid;
      const kind = uid === undefined || uid === process.geteuid?.() ? 'other' : 'owner';
      const advice = 'correct its mode, or that of its directory';
      return [{ kind, subject, problem: `${subject} cannot be read`, advice }];
    }
    if (code !== 'ENOENT') return [];
    const advice = 'restore it, or replace the machine';
    return [{ kind: 'other', subject, problem: `${subject} is missing`, advice }];
  }
}

const notInstalled = (subject: string): StartObstacle => ({
  kind: 'other',
  subject,
  problem: `the program ${subject} is not installed`,
  advice: 'install its package again',
});

function rejected(subject: string, read: () => Promise<unknown>): Promise<StartObstacle[]> {
  return read().then(
    () => [],
    (error: unknown) => [
      {
        kind: 'other',
        subject,
        problem: messageOf(error).replace(/\s+/g, ' '),
        advice: `correct ${subject}`,
      },
    ],
  );
}
