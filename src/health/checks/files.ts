/** Whether every member could start again, and whether other users can read its secrets. */
import { isImage } from '../../base/container.ts';
import { asUser, sudo } from '../../base/system-commands.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import type { ExposedSecret, FileFacts, StartObstacle } from '../../protocol/files.ts';
import type { MachineHealth } from '../../protocol/machine-services.ts';
import {
  diagnosed,
  type Facts,
  type Finding,
  need,
  type Results,
  type Step,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { shell } from '../remedies.ts';

export const FILES_FINDINGS: FindingKinds = {
  'files.prevent-start': {
    publicProblem: 'A file or program that the next start needs is missing or unusable.',
    publicImpact: 'The next start or reload of that service may fail.',
  },
  'files.secret-exposed': {
    publicProblem:
      'A file with a key or a password has been readable for every user of the machine.',
    publicImpact: 'Whoever has read it may be able to log in as the cluster does.',
  },
};

export function* checkFiles(facts: Facts): Results {
  const machines = facts.services?.known ? facts.services.value : [];
  const members = yield* diagnosed(facts);
  for (const name of new Set([...members, ...machines].map((one) => one.name))) {
    const member = members.find((one) => one.name === name);
    const health = machines.find((one) => one.name === name)?.health;
    const ofDaemon = member?.files && (yield* need(name, member.files));
    const all = [health?.files, ofDaemon].flatMap((one) => one ?? []);
    for (const files of all)
      for (const obstacle of files.obstacles)
        if (obstacle.kind !== 'trial' || !hasNamedCause(member, health))
          yield preventsStart(name, files, obstacle);
    const exposed = all.flatMap((one) => one.exposed);
    if (exposed.length > 0) yield secretsExposed(facts, name, exposed);
  }
}

/** Whether another finding has a more exact cause than a failed trial, and a remedy for it. */
function hasNamedCause(
  member: Diagnostics | undefined,
  health: MachineHealth | undefined,
): boolean {
  const { hba, software } = member ?? {};
  return Boolean(
    (hba?.known && hba.value.invalidLines.length > 0) ||
      (software?.known && software.value.missing.length > 0) ||
      health?.certificates.some(({ dates }) => dates === null) ||
      health?.files?.obstacles.some(({ subject }) => subject.endsWith('.key')),
  );
}

function preventsStart(name: string, { user }: FileFacts, obstacle: StartObstacle): Finding {
  const hasFallback = obstacle.kind === 'last-good';
  return {
    id: 'files.prevent-start',
    severity: hasFallback ? 'warning' : 'error',
    member: name,
    subject: obstacle.subject,
    problem: `On ${name}, ${obstacle.problem.replace(/\.$/, '')}.`,
    impact: hasFallback
      ? 'A reload fails, and the daemon would start with the last configuration that was valid.'
      : `${name} runs, but would not work again after a restart or a reboot.`,
    remedy: [remedyFor(name, user, obstacle)],
  };
}

function remedyFor(name: string, user: string, { kind, subject, advice }: StartObstacle): Step {
  if (kind === 'folder')
    return step(
      `On ${name}, create it`,
      shell(...asUser(user), 'mkdir', '-p', '-m', '700', subject),
    );
  if (kind !== 'owner') return step(`On ${name}, ${advice}.`);
  return isImage()
    ? step(`On the host of ${name}, give it to the owner of the volume with chown.`)
    : step(`On ${name}, change its owner`, sudo(shell('chown', `${user}:`, subject)));
}

function secretsExposed(facts: Facts, name: string, secrets: readonly ExposedSecret[]): Finding {
  const pathsOf = (some: readonly ExposedSecret[]): string[] => [
    ...new Set(some.map(({ path }) => path)),
  ];
  const open = pathsOf(secrets.filter(({ closedAt }) => closedAt === undefined));
  const closedAt = secrets
    .flatMap((one) => one.closedAt ?? [])
    .sort()
    .at(-1);
  const replace = facts.services
    ? `replace the credentials with ${sudo('tenurectl rotate')} and rotate --finish`
    : 'replace those keys and passwords';
  return {
    id: 'files.secret-exposed',
    severity: 'warning',
    member: name,
    problem:
      open.length > 0
        ? `Every user of ${name} can read ${open.join(', ')}.`
        : `Every user of ${name} could read ${pathsOf(secrets).join(', ')}, until tenure-machine corrected the mode at ${closedAt}.`,
    impact: 'Whoever has read them can log in as the cluster does, or pose as one of its members.',
    remedy: [
      ...(open.length > 0
        ? [step(`On ${name}, close them to others`, sudo(shell('chmod', 'o-rwx', ...open)))]
        : []),
      step(
        `If ${name} has users or programs that you do not trust, ${replace}.${open.length > 0 ? '' : ' This finding ends a day after the correction.'}`,
      ),
    ],
  };
}
