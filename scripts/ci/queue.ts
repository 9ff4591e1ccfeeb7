/** The order in which CI takes the slow jobs, and which of them still fit into its time. */
import { JOBS, type Job, jobsOf, minutesOf } from '../../test/support/rotation.ts';
import { AREAS, type Area, areasOf, globsOf, jobsMatching } from './areas.ts';

/** In this order. `other shares` only use up the remaining time. */
export type Stage = 'main test' | 'changed test' | 'further test' | 'share' | 'other shares';

export interface Entry extends Job {
  readonly stage: Stage;
  /** The area that selected it. */
  readonly area?: string;
  /** It starts whatever the clock says. */
  readonly required?: boolean;
}

/** Three slow files or six others, so that the clock is read often and two cores suffice. */
const BATCH_MINUTES = 6;
/** The files of a batch mostly wait, and three of them take about as long as one. */
const SIDE_BY_SIDE = 3;

/** @param files null: unknown, so everything counts as changed */
export function touchedAreas(files: readonly string[] | null): readonly Area[] {
  const touched = new Set(files?.flatMap(areasOf) ?? AREAS);
  return AREAS.filter((area) => touched.has(area));
}

/** Every touched area's main test comes before any other test. */
export function changedEntries(files: readonly string[] | null): readonly Entry[] {
  const areas = touchedAreas(files);
  const entries = (stage: Stage, { name }: Area, globs: readonly string[]): Entry[] =>
    globs.flatMap(jobsMatching).map((job) => ({ ...job, stage, area: name }));
  const main = areas.flatMap((area) => entries('main test', area, area.main ? [area.main] : []));
  const changed = AREAS.flatMap(globsOf)
    .flatMap(jobsMatching)
    .concat(JOBS)
    .filter((job) => job.files.some((file) => files?.includes(file)))
    .map((job): Entry => ({ ...job, stage: 'changed test' }));
  const further = areas.map((area) => once(entries('further test', area, area.more)));
  return once([
    // A slow machine has little time left after the common part.
    ...main.map((entry) => ({ ...entry, required: entry.area === main[0]?.area })),
    // The other suites take minutes to build their images and packages.
    ...changed.filter(({ suite }) => suite === 'files'),
    ...changed,
    ...inTurns(further),
  ]);
}

/** @param fills the following shares come after this one */
export function rotatedEntries(share: string, fills: boolean): readonly Entry[] {
  const [own = 1, count = 1] = share.split('/').map(Number);
  return Array.from({ length: fills ? count : 1 }, (_, step) =>
    jobsOf(`${((own - 1 + step) % count) + 1}/${count}`).map(
      (job): Entry => ({ ...job, stage: step === 0 ? 'share' : 'other shares' }),
    ),
  ).flat();
}

export const nameOf = ({ suite, files }: Job): string =>
  [...(suite === 'files' ? [] : [suite]), ...files].join(' ');

export function once(entries: readonly Entry[]): Entry[] {
  return [...Map.groupBy(entries, nameOf).values()].flatMap((same) => same.slice(0, 1));
}

/** The first of each list, then the second of each, and so on. */
function inTurns<T>(lists: readonly (readonly T[])[]): T[] {
  return lists
    .flatMap((list) => [...list.entries()])
    .sort(([one], [other]) => one - other)
    .map(([, item]) => item);
}

export function estimateOf(batch: readonly Job[]): number {
  const together = batch.filter(({ alone }) => !alone);
  const longest = Math.max(0, ...together.map(({ minutes }) => minutes));
  return (
    minutesOf(batch.filter(({ alone }) => alone)) +
    Math.max(longest, minutesOf(together) / SIDE_BY_SIDE)
  );
}

/**
 * The first waiting job that can end in time, with those that one command runs beside it.
 * @param minutesLeft null: no limit
 */
export function nextBatch(waiting: readonly Entry[], minutesLeft: number | null): readonly Entry[] {
  const fitting = waiting.filter(
    ({ required, minutes }) => required || minutes <= (minutesLeft ?? Number.POSITIVE_INFINITY),
  );
  const [first] = fitting;
  if (first === undefined) return [];
  const alike = fitting.filter(
    ({ suite, stage }) => suite === first.suite && stage === first.stage,
  );
  if (minutesLeft === null) return alike;
  const batch = [first];
  for (const next of first.alone ? [] : alike.slice(1).filter(({ alone }) => !alone)) {
    const larger = [...batch, next];
    if (minutesOf(larger) > BATCH_MINUTES || estimateOf(larger) > minutesLeft) break;
    batch.push(next);
  }
  return batch;
}
