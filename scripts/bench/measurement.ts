/** One way to measure one or several rows. */
import type { Lab } from '../../test/support/lab/index.ts';
import type { DaemonUnderTest } from './daemons.ts';
import type { Memory } from './proc.ts';
import type { RowId } from './rows.ts';
import type { SettingsName, Stage } from './stage.ts';

export interface Sample {
  /** Memory at even steps from the beginning of the round to its end. */
  readonly course?: readonly Memory[];
  /** In the row's unit. */
  readonly value: number;
  /** Acknowledged rows that the cluster does not have afterwards. */
  readonly lost?: number;
  /** More numbers, for the JSON and the notes. */
  readonly details?: Readonly<Record<string, number>>;
}

/** What is needed to tell a round from the daemons' own records. Times in wall clock ms. */
export interface Story {
  readonly row: RowId;
  readonly faultAt: number;
  /** The acknowledgements around the gap; null where no writer was at work. */
  readonly gapFrom: number | null;
  /** The end of what is told. */
  readonly gapTo: number;
  /** The end of the dead leader's lease, by the store; not for other faults. */
  readonly leaseEnd?: number;
  /** Log files by role in this round. */
  readonly logs: readonly { readonly who: Who; readonly file: string }[];
}

export type Who = 'old leader' | 'new leader' | 'other';

export interface Outcome {
  readonly samples: Readonly<Partial<Record<RowId, Sample>>>;
  readonly stories?: readonly Story[];
  /** A broken guarantee. The samples count, and the round fails. */
  readonly violation?: string;
}

export interface Measurement {
  readonly rows: readonly RowId[];
  readonly settings: SettingsName;
  /** Each round gets a cluster whose daemons are not started, and which is thrown away. */
  readonly fresh?: boolean;
  /** Plays this many times the requested number of rounds; default 1. */
  readonly roundsFactor?: number;
  round(stage: Stage): Promise<Outcome>;
}

export interface Turn {
  readonly daemon: DaemonUnderTest;
  /** From 1 to `rounds`. */
  readonly round: number;
  readonly rounds: number;
}

/** A measurement that builds its own cluster in an empty lab for each round. */
export interface SiteMeasurement {
  readonly rows: readonly RowId[];
  /** Otherwise Patroni, whose rounds take a minute each, is measured only alone or with --compare-all. */
  readonly besidePatroni?: boolean;
  /** One round, whatever the number requested. */
  readonly once?: boolean;
  run(lab: Lab, turn: Turn): Promise<Outcome>;
}

/** The wall clock at an instant of performance.now(). */
export const wallAt = (instant: number): number => performance.timeOrigin + instant;
