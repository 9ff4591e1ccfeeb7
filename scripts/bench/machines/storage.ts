/** Slow or hung storage: the backup repository, and the primary's disk. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hangDisk } from '../../../test/support/lab/hung-disk.ts';
import { type Lab, waitFor } from '../../../test/support/lab/index.ts';
import { outageMeasurement, spreadOver } from './outage.ts';
import { STEP_MS } from './site.ts';

const ARCHIVE_GET_SECONDS = 1.5;
/** The daemon probes its disk at most this far apart. */
const DISK_PROBE_MS = 5000;

const slowMarker = (lab: Lab): string => join(lab.folder, 'slow-repository');

/** A PATH whose pgbackrest delays each archive-get once the marker file exists. */
function pathWithSlowPgbackrest(lab: Lab): string {
  const folder = lab.path('bin');
  const script = `#!/bin/sh
case " $* " in *' archive-get '*) [ ! -e '${slowMarker(lab)}' ] || sleep ${ARCHIVE_GET_SECONDS} ;; esac
PATH='${process.env.PATH}' exec pgbackrest "$@"
`;
  writeFileSync(join(folder, 'pgbackrest'), script, { mode: 0o755 });
  return `${folder}:${process.env.PATH}`;
}

export const slowRepository = outageMeasurement({
  row: 'slow-repository',
  site: (lab) => {
    // No scheduled job, which would compete with the takeover for the processors.
    const schedule = { full: 0, incremental: 0, verify: 0 };
    const own = { tenure: { backup: { repository: lab.path('repository'), schedule } } };
    return { config: { n1: own, n2: own, n3: own }, env: { PATH: pathWithSlowPgbackrest(lab) } };
  },
  prepare: async ({ lab, primary }) => {
    await primary.query('SELECT pg_switch_wal()');
    const sql = 'SELECT FROM pg_stat_archiver WHERE archived_count > 0';
    await waitFor('archived WAL', STEP_MS, async () => (await primary.query(sql)).length > 0);
    writeFileSync(slowMarker(lab), '');
  },
});

export const diskHangs = outageMeasurement({
  row: 'disk-hangs',
  prepare: (_site, turn) => spreadOver(DISK_PROBE_MS, turn),
  inject: async ({ lab, primary }) => void (await hangDisk(lab, primary)),
});
