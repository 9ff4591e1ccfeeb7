/**
 * Chooses the time zone in which pgBackRest names a backup. A label holds the local time, and pgBackRest refuses one that
 * does not sort after the latest in the stanza.
 *
 * Labels are in UTC, so that neither a member's zone nor the end of summer time matters. The latest label can still be
 * ahead: it may be in the local time of a zone east of UTC, or from a clock that was wrong. The backup then runs in a zone
 * that is just far enough ahead, so the labels continue from there until the real time overtakes them. Only the label is
 * affected, because pgBackRest records a backup's start and end in seconds since the epoch.
 */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';

const REFUSAL = /new backup label '([\w-]+)' is not later than latest backup label '([\w-]+)'/;
const TIME = /^(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d)/;

/** @param folder gets the file of the zone */
export async function withLaterLabel(
  folder: string,
  backUp: (zone: { readonly TZ: string }) => Promise<void>,
): Promise<void> {
  try {
    await backUp({ TZ: 'UTC0' });
  } catch (error) {
    const [, refused = '', latest = ''] = REFUSAL.exec(messageOf(error)) ?? [];
    // The label of a differential or incremental backup begins with that of its full backup, and ends with its own time.
    const part = refused.split('_').length - 1;
    const aheadSeconds = secondsOf(latest, part) - secondsOf(refused, part) + 1;
    if (!(aheadSeconds > 0)) throw error;
    const file = join(folder, 'label-zone');
    await writeFile(file, zoneFile(aheadSeconds));
    await backUp({ TZ: `:${file}` });
  }
}

/** NaN: the label has no such part. */
function secondsOf(label: string, part: number): number {
  const [, year, month, day, ...time] = TIME.exec(label.split('_')[part] ?? '') ?? [];
  return Date.parse(`${year}-${month}-${day}T${time.join(':')}Z`) / 1000;
}

/** A zone with one fixed offset, in the format of RFC 8536. The variable TZ alone allows an offset of only 24 hours. */
function zoneFile(offsetSeconds: number): Buffer {
  const name = Buffer.from('LBL\0');
  const header = Buffer.alloc(44);
  header.write('TZif');
  // The number of local time types, and the length of their names.
  header.writeUInt32BE(1, 36);
  header.writeUInt32BE(name.length, 40);
  const type = Buffer.alloc(6);
  type.writeInt32BE(offsetSeconds);
  return Buffer.concat([header, type, name]);
}
