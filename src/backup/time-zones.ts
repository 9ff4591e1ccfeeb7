/** Time zones as people write them: offsets, abbreviations and IANA names. Offsets are minutes east of UTC. */
import { orElse } from '../base/errors.ts';

type LocalTime = Temporal.PlainDateTime;

/** Hours, as in PostgreSQL's default set. Where the tz database has several meanings, all are listed. */
// biome-ignore format: a table
const ABBREVIATIONS: Readonly<Record<string, readonly number[]>> = {
  Z: [0], UT: [0], UTC: [0], GMT: [0], ZULU: [0],
  WET: [0], WEST: [1], BST: [1], CET: [1], CEST: [2], MET: [1], MEST: [2], MEZ: [1], MESZ: [2],
  EET: [2], EEST: [3], MSK: [3], IDT: [3], WAT: [1], CAT: [2], SAST: [2], EAT: [3],
  PKT: [5], NPT: [5.75], ICT: [7], WIB: [7], WITA: [8], WIT: [9], HKT: [8], SGT: [8], MYT: [8], PHT: [8],
  JST: [9], KST: [9], AWST: [8], ACST: [9.5], ACDT: [10.5], AEST: [10], AEDT: [11], CHST: [10],
  NZST: [12], NZDT: [13], SST: [-11], HST: [-10], HDT: [-9], AKST: [-9], AKDT: [-8], PDT: [-7],
  MST: [-7], MDT: [-6], CDT: [-5], EST: [-5], EDT: [-4], AST: [-4], ADT: [-3], NST: [-3.5], NDT: [-2.5],
  BRT: [-3], ART: [-3], COT: [-5], PET: [-5], PST: [-8], CST: [-6, 8], IST: [5.5, 2, 1],
};

/** People write these for local time all year, whereas PostgreSQL always reads them as winter time. */
const WINTER_TIME_OF: Readonly<Record<string, string>> = {
  WET: 'Europe/Lisbon',
  CET: 'Europe/Berlin',
  MET: 'Europe/Berlin',
  MEZ: 'Europe/Berlin',
  EET: 'Europe/Helsinki',
  EST: 'America/New_York',
  PST: 'America/Los_Angeles',
};

export function offsetText(offset: number): string {
  const two = (number: number): string => String(Math.floor(number)).padStart(2, '0');
  return `${offset < 0 ? '-' : '+'}${two(Math.abs(offset) / 60)}:${two(Math.abs(offset) % 60)}`;
}

const offsetAt = (moment: Temporal.ZonedDateTime): number => moment.offsetNanoseconds / 60e9;

/** This machine's zone. For a TZ such as `UTC-3` it is the offset, whereas `Temporal.Now` would answer UTC. */
export function localZone(): string {
  const { timeZone = 'Etc/Unknown' } = new Intl.DateTimeFormat().resolvedOptions();
  return timeZone === 'Etc/Unknown' ? offsetText(-new Date().getTimezoneOffset()) : timeZone;
}

function numericOffset(text: string): number | null {
  const [, sign, hours, minutes = '0'] = /^([+-])(\d\d?)(?::?([0-5]\d))?$/.exec(text) ?? [];
  if (sign === undefined || Number(hours) > 15) return null;
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
}

/** The date in `zone` at an instant. */
export function dateIn(zone: string, epochMs: number, ownZone: string): Temporal.PlainDate {
  const utc = Temporal.Instant.fromEpochMilliseconds(Math.floor(epochMs)).toZonedDateTimeISO('UTC');
  const id = isName(zone) ? zone : offsetText(offsetOf(zone, utc.toPlainDateTime(), ownZone));
  return utc.withTimeZone(id).toPlainDate();
}

/**
 * @param ownZone of this machine; it decides between the meanings of an abbreviation, as in the output of `date`
 * @throws Error the zone is unknown, or the time is ambiguous in it
 */
export function offsetOf(zone: string, time: LocalTime, ownZone: string): number {
  const numeric = numericOffset(zone);
  if (numeric !== null) return numeric;
  if (/^(UTC?|GMT)[+-]\d/i.test(zone))
    throw new Error(
      `${zone} is ambiguous, because PostgreSQL reverses its sign; write the offset alone, such as +01 for one hour east of UTC`,
    );
  if (isName(zone)) return offsetInRegion(zone, time);
  const name = zone.toUpperCase();
  const meanings = ABBREVIATIONS[name]?.map((hours) => hours * 60);
  if (meanings === undefined)
    throw new Error(
      `${zone} is not a known time zone; write an offset or a name like Europe/Berlin`,
    );
  const local = offsetAt(time.toZonedDateTime(ownZone));
  // The Philippines write PST too.
  if (name === 'PST' && ownZone === 'Asia/Manila') return local;
  const [offset = 0, ...others] = meanings.includes(local) ? [local] : meanings;
  if (others.length > 0)
    throw new Error(`${zone} can mean ${meanings.map(offsetText).join(' or ')}; write the offset`);
  const region = WINTER_TIME_OF[name];
  if (region !== undefined && !offsetsInRegion(region, time).includes(offset))
    throw new Error(
      `${zone} is ${offsetText(offset)}, but ${region} is on summer time then; write ${offsetText(offset)} or ${region}`,
    );
  return offset;
}

function isName(zone: string): boolean {
  // ICU also takes abbreviations such as BST, in meanings of its own.
  if (!/^[a-z]+\/|^[a-z]{5,}$/i.test(zone)) return false;
  return orElse(() => new Temporal.ZonedDateTime(0n, zone), null) !== null;
}

/** None in the hour that the clocks skip, two in the hour that they repeat. */
function offsetsInRegion(zone: string, time: LocalTime): number[] {
  const readings = (['earlier', 'later'] as const)
    .map((disambiguation) => time.toZonedDateTime(zone, { disambiguation }))
    .filter((moment) => time.equals(moment.toPlainDateTime()));
  return [...new Set(readings.map(offsetAt))];
}

/** @throws Error the clocks skip that time, or repeat it */
export function offsetInRegion(zone: string, time: LocalTime): number {
  const offsets = offsetsInRegion(zone, time);
  if (offsets[0] === undefined) throw new Error(`the clocks in ${zone} skip that time`);
  if (offsets.length > 1)
    throw new Error(
      `that time occurs twice in ${zone}; write ${offsets.map(offsetText).join(' or ')}`,
    );
  return offsets[0];
}
