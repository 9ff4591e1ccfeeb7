/**
 * Follows each restart and reinitialization of this member to its result, whoever has asked for it.
 *
 * The end of the job is not yet that result. A new copy counts only once PostgreSQL runs on it. After a failed clone
 * the daemon starts PostgreSQL on the former data, so the member soon looks as it would after a success, and only the
 * incarnation of its data directory tells the two apart.
 */
import { NOT_RESTARTED } from '../core/model/job-texts.ts';
import type { JobState, Observation } from '../core/model/model.ts';
import type { ActionResult } from '../protocol/actions.ts';
import type { ActionLog, ReportResult } from '../status/actions.ts';

type Outcome = NonNullable<JobState['outcome']>;
type Seen = Pick<Observation, 'job' | 'postgres'>;

interface Followed {
  readonly kind: 'restart' | 'reinitialize';
  /** Of the data directory before the job. */
  readonly incarnation: string | null;
  readonly report: ReportResult;
  /** Null while the job runs. */
  readonly outcome: Outcome | null;
}

export class JobActions {
  readonly #name: string;
  readonly #log: ActionLog;
  #incarnation: string | null = null;
  #followed: Followed | null = null;

  constructor(name: string, log: ActionLog) {
    this.#name = name;
    this.#log = log;
  }

  began({ kind, source }: JobState): void {
    if (kind !== 'restart' && kind !== 'reinitialize') return;
    const name = this.#name;
    if (this.#followed?.outcome?.ok && kind === 'restart')
      this.#followed.report({
        result: 'unknown',
        text: `${name} has a new copy of the data, and was restarted before PostgreSQL had answered on it.`,
      });
    const text =
      kind === 'restart'
        ? `PostgreSQL on ${name} is restarting.`
        : `${name} is being reinitialized from ${source}.`;
    const report = this.#log.begin(kind, text);
    this.#followed = { kind, incarnation: this.#incarnation, report, outcome: null };
  }

  ended({ kind, outcome }: JobState): void {
    const followed = this.#followed;
    if (followed === null || outcome === null) return;
    if (followed.outcome === null) {
      const result = resultOfJob(this.#name, followed.kind, outcome);
      followed.report(result);
      this.#followed = followed.kind === 'restart' && outcome.ok ? null : { ...followed, outcome };
    } else if (followed.outcome.ok && !outcome.ok) {
      const text = `${this.#name} has a new copy of the data, but the ${kind} after that failed: ${sentence(outcome.why)}`;
      followed.report({ result: 'failed', text });
    }
  }

  /** Once per HA cycle, before its decision is carried out. */
  observed({ job, postgres }: Seen): void {
    this.#incarnation = postgres.incarnation;
    const followed = this.#followed;
    if (!followed?.outcome || job?.outcome === null || !postgres.sql.known) return;
    followed.report(
      resultOnceRunning(this.#name, followed, followed.outcome, postgres.incarnation),
    );
    this.#followed = null;
  }
}

const failureOf = (name: string, kind: Followed['kind']): string =>
  kind === 'restart' ? `The restart of ${name} failed` : `${name} was not reinitialized`;

function resultOfJob(name: string, kind: Followed['kind'], { ok, why }: Outcome): ActionResult {
  if (!ok || why.startsWith(NOT_RESTARTED))
    return { result: 'failed', text: `${failureOf(name, kind)}: ${sentence(why)}` };
  return kind === 'restart'
    ? { result: 'succeeded', text: `PostgreSQL on ${name} was restarted.` }
    : {
        result: 'running',
        text: `${name} has a new copy of the data, and PostgreSQL is starting.`,
      };
}

function resultOnceRunning(
  name: string,
  { kind, incarnation: before }: Followed,
  outcome: Outcome,
  incarnation: string | null,
): ActionResult {
  const isNewCopy = incarnation !== null && before !== null && incarnation !== before;
  // If the former data had to make room, the daemon repeats a failed clone by itself.
  if (kind === 'reinitialize' && (outcome.ok || isNewCopy))
    return { result: 'succeeded', text: `${name} was reinitialized, and runs on its new copy.` };
  const isFormerData = kind === 'reinitialize' && incarnation !== null && incarnation === before;
  // The present state comes before the reason, which may be long.
  const now = isFormerData ? ', and runs on its former data' : ', but PostgreSQL is running';
  return { result: 'failed', text: `${failureOf(name, kind)}${now}: ${sentence(outcome.why)}` };
}

const sentence = (text: string): string => text.trim().replace(/\.?$/, '.');
