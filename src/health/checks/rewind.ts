/** Whether a member could rejoin with pg_rewind or a clone. Its login is checked in hba.ts. */
import { isImage } from '../../base/container.ts';
import { sudo } from '../../base/system-commands.ts';
import type { CopyFacts, Diagnostics } from '../../protocol/diagnostics.ts';
import {
  diagnosed,
  type Facts,
  type Finding,
  leaderOf,
  need,
  type Results,
  type Step,
  settingOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import {
  editConfig,
  editLocalFile,
  identifier,
  psql,
  removeOverrides,
  restartPending,
  setParameter,
  shell,
} from '../remedies.ts';

export const REWIND_FINDINGS: FindingKinds = {
  'rewind.disabled': { followsConfiguration: true, endangersFailover: false },
  'rewind.fails-after-login': { cluster: true },
  'rewind.inaccessible-files': {},
  'rewind.no-full-page-writes': {},
  'rewind.no-hints': {},
  'rewind.no-privileges': { cluster: true },
  'rewind.not-installed': {},
  'rewind.pgpass-unwritable': {},
  'rewind.program-fails': {},
};

type Consequence = Pick<Finding, 'severity' | 'impact'>;

const STAYS_DOWN: Consequence = {
  severity: 'error',
  impact: 'After a failover, a diverged member cannot be rewound and needs a new clone to rejoin.',
};
const CLONES: Consequence = {
  severity: 'warning',
  impact:
    'After a failover, a diverged member is cloned in full, which takes longer than a rewind.',
};

export function* checkRewind(facts: Facts): Results {
  for (const member of yield* diagnosed(facts)) {
    const { name, policy } = member;
    yield* checkPgpass(member);
    yield* checkCopies(facts, member);
    const consequence = policy.clonesWhenDiverged ? CLONES : STAYS_DOWN;
    yield* checkWork(member, consequence);
    const local = policy.localKeys.includes('use_pg_rewind');
    if (policy.usePgRewind) {
      yield* checkWal(facts, member, consequence);
      yield* checkAccess(facts, member, consequence);
    } else
      yield {
        id: 'rewind.disabled',
        ...consequence,
        member: local ? name : null,
        problem: 'postgresql.use_pg_rewind is off.',
        remedy: [
          local
            ? editLocalFile(facts, name, 'set postgresql.use_pg_rewind to true')
            : step('Turn it on', editConfig(facts, 'postgresql.use_pg_rewind=true')),
        ],
      };
  }
}

function* checkPgpass({ name, rewind }: Diagnostics): Results {
  if (!rewind.known || rewind.value.pgpassProblem === undefined) return;
  yield {
    id: 'rewind.pgpass-unwritable',
    severity: 'error',
    member: name,
    problem: `${rewind.value.pgpassProblem}.`,
    impact: 'After a switchover or failover, this member cannot follow the new primary.',
    remedy: [step(`On ${name}, make that directory writable for the daemon's user.`)],
  };
}

/** Roles and privileges are the same on all members, so the finding names neither side. */
function* checkWork({ policy, logins, rewind }: Diagnostics, consequence: Consequence): Results {
  const isReported = rewind.known && rewind.value.deniedFunctions.length > 0;
  for (const { purpose, user, workError } of logins.known ? logins.value : []) {
    const rewinds = purpose === 'rewind';
    if (workError === undefined || (rewinds && (isReported || !policy.usePgRewind))) continue;
    yield {
      id: 'rewind.fails-after-login',
      ...(rewinds
        ? consequence
        : { severity: 'error', impact: 'No standby can connect or be cloned.' }),
      member: null,
      subject: purpose,
      problem: `The ${purpose} user ${user} can log in, but not do its work: ${workError}.`,
      remedy: [step(`Grant ${user} what the error names, or reset its ALTER ROLE settings.`)],
    };
  }
}

/** Paths that a finding names. Its commands have them all. */
const NAMED = 3;

function* checkCopies(facts: Facts, { name, policy, rewind, copies: fact }: Diagnostics): Results {
  const copies = yield* need(name, fact);
  if (!copies) return;
  for (const { name: program, error } of copies.failedPrograms) {
    const isReported = rewind.known && !rewind.value.installed;
    if (program === 'pg_rewind' && (!policy.usePgRewind || isReported)) continue;
    yield {
      id: 'rewind.program-fails',
      severity: 'error',
      member: name,
      subject: program,
      problem: `${error}.`,
      impact: `${name} cannot be ${program === 'pg_rewind' ? 'rewound' : 'cloned'} to rejoin the cluster.`,
      remedy: [step(`On ${name}, install the package of ${program} again.`)],
    };
  }
  // A clone only reads.
  const files = copies.inaccessible.filter(({ readable }) => policy.usePgRewind || !readable);
  if (files.length === 0) return;
  const named = files.slice(0, NAMED).map(({ path }) => path);
  const more = files.length > NAMED ? ` and ${files.length - NAMED} more` : '';
  const unreadable = files.some(({ readable }) => !readable);
  yield {
    id: 'rewind.inaccessible-files',
    severity: 'error',
    member: name,
    problem: `The user ${copies.user} may not ${unreadable ? 'read or write' : 'write'} ${named.join(', ')}${more}.`,
    impact: unreadable
      ? `No member can be rewound or cloned from ${name}, and its own rewind may be refused.`
      : `After a failover, the rewind of ${name} may be refused.`,
    remedy: grantAccess(facts, name, { ...copies, inaccessible: files }),
  };
}

function grantAccess({ services }: Facts, name: string, { user, inaccessible }: CopyFacts): Step[] {
  const paths = (owned: boolean): string[] =>
    inaccessible.filter((file) => file.owned === owned).map(({ path }) => path);
  const [foreign, own] = [paths(false), paths(true)];
  const chmod = shell('chmod', '-R', 'u+rwX', ...own);
  const chown = isImage()
    ? step(`On the host of ${name}, give them to the owner of the data directory with chown.`)
    : step(
        `On ${name}, move them out of the data directory, or change their owner`,
        sudo(shell('chown', '-R', `${user}:`, ...foreign)),
      );
  return [
    ...(foreign.length > 0 ? [chown] : []),
    ...(own.length > 0
      ? [step(`On ${name}, change the mode`, services ? sudo(chmod) : chmod)]
      : []),
  ];
}

function* checkWal(facts: Facts, member: Diagnostics, consequence: Consequence): Results {
  const { name } = member;
  yield* need(name, member.settings);
  const isOff = (setting: string): boolean => settingOf(member, setting) === 'off';
  if (isOff('wal_log_hints') && isOff('data_checksums'))
    yield {
      id: 'rewind.no-hints',
      ...consequence,
      member: name,
      problem: 'pg_rewind needs wal_log_hints or data checksums, and both are off.',
      remedy: [setParameter(facts, 'wal_log_hints', 'on'), restartPending(facts, name)],
    };
  if (isOff('full_page_writes'))
    yield {
      id: 'rewind.no-full-page-writes',
      ...consequence,
      member: name,
      problem: 'pg_rewind needs full_page_writes, which is off.',
      remedy: [
        ...removeOverrides(facts, member, 'full_page_writes'),
        setParameter(facts, 'full_page_writes', 'on'),
      ],
    };
}

function* checkAccess(
  facts: Facts,
  { name, policy, rewind: fact }: Diagnostics,
  consequence: Consequence,
): Results {
  const rewind = yield* need(name, fact);
  if (rewind === null) return;
  if (!rewind.installed)
    yield {
      id: 'rewind.not-installed',
      ...consequence,
      member: name,
      problem: 'The program pg_rewind was not found.',
      remedy: [
        step(`On ${name}, install pg_rewind of the server's version in postgresql.bin_dir.`),
      ],
    };
  if (rewind.deniedFunctions.length === 0) return;
  const role = identifier(policy.rewindUser);
  const onPrimary = (...statements: string[]): string =>
    psql(facts, leaderOf(facts) ?? name, statements, policy.database);
  const create = step(
    'Create it on the primary, with the password from postgresql.authentication.rewind',
    onPrimary(`CREATE ROLE ${role} LOGIN`, `\\password ${role}`),
  );
  const functions = rewind.deniedFunctions.join(', ');
  yield {
    id: 'rewind.no-privileges',
    ...consequence,
    member: null,
    problem: `The rewind user ${policy.rewindUser} ${rewind.roleExists ? `may not execute ${functions}` : 'does not exist'}.`,
    remedy: [
      ...(rewind.roleExists ? [] : [create]),
      step(
        'Grant the privileges on the primary',
        onPrimary(`GRANT EXECUTE ON FUNCTION ${functions} TO ${role}`),
      ),
    ],
  };
}
