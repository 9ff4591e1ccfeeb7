/** What this member knows about the archive: its own findings merged with the other members' reports. */
import * as z from 'zod';
import { writePrivate } from '../../base/files.ts';
import { readJson } from '../../base/json-file.ts';
import {
  type ArchiveReport,
  archiveReportOf,
  covers,
  mergeRanges,
  type WalRange,
} from '../../core/model/archive.ts';

export class ArchiveKnowledge {
  report: ArchiveReport;
  /** The timeline whose ancestors' files were last set aside. It is done once, so that a file which the operator deletes stays deleted. */
  collectedOn = 0;
  readonly #path: string;
  #saved = '';

  constructor(path: string, systemIdentifier: string) {
    this.#path = path;
    this.report = { systemIdentifier, archived: [], contiguousBelow: 0, primaryOn: 0 };
  }

  /** Without the file, some WAL is at worst offered to the archive a second time. */
  async load(): Promise<void> {
    const { report, collectedOn } = (await readJson(this.#path, z.looseObject({}), 'ignore')) ?? {};
    this.report = archiveReportOf(report) ?? this.report;
    if (typeof collectedOn === 'number') this.collectedOn = collectedOn;
  }

  async save(): Promise<void> {
    const text = JSON.stringify({ report: this.report, collectedOn: this.collectedOn });
    if (text === this.#saved) return;
    await writePrivate(this.#path, text);
    this.#saved = text;
  }

  learn({ archived = [], contiguousBelow = 0 }: Partial<ArchiveReport>): void {
    this.report = {
      ...this.report,
      archived: mergeRanges([...this.report.archived, ...archived]),
      contiguousBelow: Math.max(this.report.contiguousBelow, contiguousBelow),
    };
  }

  isArchived(range: WalRange): boolean {
    return covers(this.report.archived, range);
  }

  /** Whether a member has reported on the timeline from its beginning. Older timelines are left alone. */
  tracks(timeline: number): boolean {
    return this.isArchived([timeline, 0, 0]);
  }
}
