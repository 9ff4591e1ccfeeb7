/** `switchover-site`: observes both clusters and carries out the next step until the move is complete. */

import { messageOf } from '../../base/errors.ts';
import type { Tree } from '../../base/objects.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import { followSteps } from '../../procedures/step-loop.ts';
import { commandAuthor } from '../config/author.ts';
import type { EditTools } from '../config-commands.ts';
import { printMembers } from '../member-table.ts';
import { type RemoteOptions, sectionOf } from './cluster-role.ts';
import { logicalSlotConcerns } from './logical-slots.ts';
import { areRelated, nextStep, type SiteStep } from './next-step.ts';
import { memberConcerns, observeSites, type Sessions, slotsOnPrimary } from './observe.ts';
import { configConcerns, hostListOf, rollbackConcerns } from './reversed-roles.ts';
import { configOf, isStandby, type Site, type Sites } from './site.ts';

export interface SiteOptions extends RemoteOptions {
  /** MB. */
  readonly maxLag: number;
  /** Seconds. */
  readonly timeout: number;
  readonly skipHbaCheck?: boolean;
  readonly abandonLogicalSlots?: boolean;
  readonly dryRun?: boolean;
  /** Only ends a move that has begun, and never demotes. */
  readonly resume?: boolean;
  readonly force: boolean;
}

interface RoleChange {
  readonly kind: 'demote' | 'promote';
  readonly sites: Sites;
}

const ADVICE = {
  unchanged: 'Nothing was changed.',
  unknown:
    'The last change may or may not have been applied. Run the command again, and do not promote either cluster by hand.',
  demoted:
    'Both clusters are configured as standbys. Run the command again to continue. ' +
    'To back out, run it with source and target swapped; if that fails too, run promote-cluster on the cluster that was the primary site.',
  promoted:
    'The target is configured as the primary site: do not promote the source. Run the command again to continue. ' +
    'To move back once it succeeds, swap source and target.',
  overridden: 'Check both clusters with tenurectl list.',
} as const;

const ORDER: readonly (keyof typeof ADVICE)[] = ['unchanged', 'demoted', 'promoted'];

const HEADINGS: Readonly<Record<SiteStep['kind'], string>> = {
  demote: 'Demoting the source',
  promote: 'Promoting the target',
  wait: 'Waiting',
  stop: 'Stopping',
  done: 'Success',
};

export class SiteSwitchover {
  readonly #sessions: Sessions;
  readonly #options: SiteOptions;
  readonly #faults: EditTools['faults'];
  /** How far the move is known to have come. */
  #phase: keyof typeof ADVICE;

  constructor(sessions: Sessions, options: SiteOptions, faults: EditTools['faults']) {
    this.#sessions = sessions;
    this.#options = options;
    this.#faults = faults;
    this.#phase = options.resume ? 'demoted' : 'unchanged';
  }

  /** @throws CtlError with the cause, and how to continue or back out */
  async run(onConfirmed?: () => Promise<unknown>): Promise<void> {
    try {
      if (!(await this.#prepare())) return;
      await onConfirmed?.();
      await this.#move();
    } catch (error) {
      throw new CtlError(`${messageOf(error)}. ${ADVICE[this.#phase]}`, { cause: error });
    }
  }

  /** @returns whether to go on */
  async #prepare(): Promise<boolean> {
    const { terminal } = this.#sessions.source;
    const sites = await observeSites(this.#sessions);
    const step = this.#decide(sites);
    this.#print(sites);
    if (step.kind === 'done') {
      terminal.say(`Nothing to do: ${step.why}`);
      return false;
    }
    if (step.kind === 'demote') await this.#checkReversedRoles(sites);
    if (this.#options.dryRun) {
      terminal.say(`Dry run, nothing was changed. Next step: ${describe(step)}`);
      return false;
    }
    const question = 'Are you sure you want to make the target the primary site?';
    if (this.#options.force || (await terminal.confirm(question))) return true;
    throw new CtlError('Aborted site switchover');
  }

  async #checkReversedRoles(sites: Sites): Promise<void> {
    const { primarySlotName, skipHbaCheck, abandonLogicalSlots = false } = this.#options;
    const slots = await slotsOnPrimary(this.#sessions.source, sites.source);
    const concerns = [
      ...logicalSlotConcerns(sites, slots, abandonLogicalSlots),
      ...rollbackConcerns(sites.source),
      ...configConcerns(sites.target, primarySlotName),
      ...(await memberConcerns(this.#sessions, sites, !skipHbaCheck)),
    ];
    const texts = (fatal: boolean): ReadonlySet<string> =>
      new Set(concerns.filter((concern) => concern.fatal === fatal).map(({ text }) => text));
    for (const text of texts(false)) this.#sessions.source.terminal.warn(`Warning: ${text}`);
    const invalid = this.#faults(configOf(sites.source.view), this.#demotedConfig(sites), []);
    const problems = [...invalid, ...texts(true)];
    if (problems.length > 0) throw new CtlError(problems.join('; '));
  }

  async #move(): Promise<void> {
    const { clock, terminal } = this.#sessions.source;
    const { timeout } = this.#options;
    const { kind, why } = await followSteps<Sites, never, RoleChange>(
      {
        observe: () => observeSites(this.#sessions),
        next: (sites) => {
          const step = this.#decide(sites);
          return step.kind === 'demote' || step.kind === 'promote'
            ? { kind: 'act', why: describe(step), action: { kind: step.kind, sites } }
            : { kind: step.kind, why: describe(step) };
        },
        act: (change) => this.#act(change),
      },
      { clock, timeout, show: (line) => terminal.say(line) },
    );
    if (kind !== 'done')
      throw new CtlError(`timed out after ${timeout} s without progress. ${why}`);
    terminal.say(why);
  }

  /** @throws CtlError the move cannot go on */
  #decide(sites: Sites): SiteStep {
    const step = nextStep(sites, this.#options.maxLag * 1024 ** 2);
    const now = phaseOf(sites);
    // The move has gone backwards, so another operator is undoing it. Repeating the step would work against them.
    if (ORDER.indexOf(now) < ORDER.indexOf(this.#phase)) {
      this.#phase = 'overridden';
      const cause = step.kind === 'stop' ? `; ${step.why}` : '';
      throw new CtlError(`another command changed standby_cluster during the move${cause}`);
    }
    if (areRelated(sites)) this.#phase = now;
    if (step.kind === 'stop') throw new CtlError(step.why);
    return step;
  }

  async #act({ kind, sites }: RoleChange): Promise<void> {
    const before = this.#phase;
    this.#phase = 'unknown';
    const written = await (kind === 'demote'
      ? replaceConfig(this.#sessions.source, sites.source, this.#demotedConfig(sites))
      : promote(this.#sessions, sites));
    this.#phase = written ? `${kind}d` : before;
  }

  #demotedConfig({ source, target }: Sites): Tree {
    const host = this.#options.host ?? hostListOf(target);
    if (host === '') throw new CtlError('the address of the target is empty; set --host');
    return { ...configOf(source.view), standby_cluster: sectionOf({ ...this.#options, host }) };
  }

  #print(sites: Sites): void {
    for (const side of ['source', 'target'] as const) {
      this.#sessions[side].terminal.say(`Topology of the ${side}`);
      printMembers(this.#sessions[side], sites[side].view);
    }
  }
}

function phaseOf({ source, target }: Sites): keyof typeof ADVICE {
  if (!isStandby(source.view)) return 'unchanged';
  return isStandby(target.view) ? 'demoted' : 'promoted';
}

function describe({ kind, why }: SiteStep): string {
  return `${HEADINGS[kind]}: ${why}`;
}

/**
 * No transaction spans two etcds, so the source's unchanged configuration is written first, which raises its revision.
 * Of two commands that run in opposite directions, at most one then passes both comparisons of the revision.
 */
async function promote(sessions: Sessions, { source, target }: Sites): Promise<boolean> {
  const { standby_cluster: _removed, ...promoted } = configOf(target.view);
  return (
    (await replaceConfig(sessions.source, source, configOf(source.view))) &&
    (await replaceConfig(sessions.target, target, promoted))
  );
}

/** @returns false if the configuration has changed since it was observed */
async function replaceConfig({ store }: Session, { view }: Site, values: Tree): Promise<boolean> {
  return (
    view.config.kind === 'valid' &&
    (await store.replaceConfig(values, view.config.modRevision, commandAuthor('switchover-site')))
  );
}
