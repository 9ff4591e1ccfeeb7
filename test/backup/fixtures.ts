import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Member } from '../../src/core/model/model.ts';
import { decodeMember } from '../../src/store/codec/members.ts';

export const DAY = 86_400_000;
export const SCHEDULE = { full: 7 * DAY, incremental: DAY, verify: 7 * DAY, start: 'Sun 01:00' };

/** Streams without lag, unless `fields` of its member key say otherwise. */
export function member(name: string, fields: object = {}): Member {
  const key = {
    state: 'running',
    replication_state: 'streaming',
    timeline: 2,
    xlog_location: 2 ** 30,
    replay_lsn: 2 ** 30,
    tenure: { version: '1' },
    ...fields,
  };
  return {
    ...decodeMember(JSON.stringify(key), () => undefined),
    name,
    leaseId: '1',
    modRevision: 1,
  };
}

/** A PATH whose setpriv, in `folder`, lacks --pdeathsig like that of util-linux 2.32. */
export function pathWithOldSetpriv(folder: string): string {
  const script = `#!/bin/sh\necho "setpriv: unrecognized option '$1'" >&2\nexit 1\n`;
  writeFileSync(join(folder, 'setpriv'), script, { mode: 0o755 });
  return `${folder}:${process.env.PATH}`;
}
