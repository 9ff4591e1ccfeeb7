/** The bodies of `POST /api/db/scan`, and of the routes below it, through which the members compare their pages. */
import { z } from 'zod';
import { damagedPlaces } from './damage.ts';
import type { Parsed } from './parsed.ts';

/** Limits of one request, which keep both bodies below those of the REST API. */
export const MOST_RANGES = 2000;
export const MOST_BLOCKS = 32_768;
export const MOST_PAGES = 512;

/** A fork of a relation. The groups are its folder, its tablespace, its database, its filenode and its suffix. */
export const FORK_FILE =
  /^(global|(?:base|pg_tblspc\/(\d{1,10})\/PG_\d+_\d+)\/(\d{1,10}))\/(\d{1,10})(_vm|_fsm|_init)?$/;

/** What the scan knows about the content of a fork's pages. */
export const PAGE_FORMATS = [
  'heap',
  'btree',
  /** Any other access method. Only the header is understood. */
  'other',
  'visibility-map',
  /** The members may differ, as they do in a free space map and in a sequence. */
  'local',
] as const;

const count = () => z.int().nonnegative();
const blockNumber = () => count().max(2 ** 32 - 1);
const forkFile = () => z.string().regex(FORK_FILE, 'file must name a fork of a relation');
const pace = () => z.enum(['limited', 'full']);

export const scanResultSchema = () =>
  z.object({
    /** `failed`: the scan found no damage, but could not tell that there is none. */
    outcome: z.enum(['passed', 'damaged', 'failed']),
    /** What the scan could not do. A scan that has found damage may have it too. */
    why: z.string().optional(),
    /** The first of the `damagedCount` places. */
    damaged: damagedPlaces(),
    damagedCount: count(),
    /** Pages that are valid, but were changed too recently to be compared. `ranges` has the first of them. */
    undecided: z.object({
      pages: count(),
      ranges: z.array(
        z.object({ file: z.string(), relation: z.string().nullable(), from: count(), to: count() }),
      ),
    }),
    comparedWith: z.array(z.string()),
    notCompared: z.array(z.object({ member: z.string(), why: z.string() })),
    /** The members that the comparison has shown to be wrong. Each has been told. */
    damagedMembers: z.array(z.string()),
    bytes: count(),
    durationMs: count(),
  });

export const scanRequestSchema = () => z.object({ pace: pace().default('full') });

const range = () =>
  z.object({ file: forkFile(), format: z.enum(PAGE_FORMATS), from: blockNumber(), count: count() });

const digestsRequest = () =>
  z.object({
    ranges: z
      .array(range())
      .max(MOST_RANGES)
      .refine(
        (ranges) => ranges.reduce((sum, one) => sum + one.count, 0) <= MOST_BLOCKS,
        `ranges must not have more than ${MOST_BLOCKS} blocks`,
      ),
    /** A page with a later LSN is busy. */
    horizon: count(),
    pace: pace(),
  });

const digestsAnswer = () =>
  z.object({
    /** Four bytes for each block of the ranges. */
    digests: z.base64(),
    /** The length in blocks of each range's fork. */
    lengths: z.array(count()),
    flushed: count(),
  });

const page = () =>
  z.object({ file: forkFile(), format: z.enum(PAGE_FORMATS), block: blockNumber() });

const pageView = () =>
  z.object({
    /** `absent`: the file ends before the page. `new`: all its bytes are zero. */
    state: z.enum(['absent', 'new', 'invalid', 'valid']),
    lsn: count(),
    /** Of the content that all members must share. For an invalid page, of all its bytes. */
    digest: count(),
    /** Digests of the first tuples, which stay the same while the tuples exist. */
    tuples: z.array(count()),
  });

const copyState = () =>
  z.object({
    systemIdentifier: z.string(),
    /** That of the last checkpoint or restartpoint. */
    timeline: count(),
    isPrimary: z.boolean(),
    /** No change after this LSN has been applied. */
    position: count(),
    /** Every change before this LSN is in the files. It is the redo LSN of the last checkpoint or restartpoint. */
    flushed: count(),
  });

/** What one member asks another, by the last segment of the path. */
export const SCAN_CALLS = {
  digests: { request: digestsRequest, answer: digestsAnswer },
  pages: {
    request: () => z.object({ pages: z.array(page()).max(MOST_PAGES) }),
    answer: () => z.object({ views: z.array(pageView()) }),
  },
  outcomes: {
    request: () =>
      z.object({
        file: z.string().regex(/^pg_xact\/[0-9A-F]{4}$/, 'file must name a segment of pg_xact'),
      }),
    answer: () => z.object({ bytes: z.base64() }),
  },
  flush: { request: () => z.object({ through: count() }), answer: copyState },
  suspects: {
    request: () =>
      z.object({
        places: z.array(z.object({ file: forkFile(), block: blockNumber() })).max(MOST_PAGES),
      }),
    answer: () => z.object({ damaged: damagedPlaces() }),
  },
} as const;

export type ScanCall = keyof typeof SCAN_CALLS;
export type CallRequest<Call extends ScanCall> = Parsed<(typeof SCAN_CALLS)[Call]['request']>;
export type CallAnswer<Call extends ScanCall> = Parsed<(typeof SCAN_CALLS)[Call]['answer']>;

export type ScanResult = Parsed<typeof scanResultSchema>;
export type Pace = Parsed<typeof pace>;
export type PageFormat = (typeof PAGE_FORMATS)[number];
export type Range = Parsed<typeof range>;
export type Page = Parsed<typeof page>;
export type PageView = Parsed<typeof pageView>;
export type CopyState = Parsed<typeof copyState>;

/** What the REST API asks of a member's scanner. */
export interface ScanService {
  scan(options: { readonly pace: Pace }, signal: AbortSignal): Promise<ScanResult>;
  answer<Call extends ScanCall>(
    call: Call,
    request: CallRequest<Call>,
    signal: AbortSignal,
  ): Promise<CallAnswer<Call>>;
}
