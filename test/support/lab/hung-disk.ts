/**
 * A hung data disk without privileges: a file lease (fcntl(2)) makes open() block. Leases on the next
 * WAL segment and on PG_VERSION block every commit and the daemon's disk probe, while queries are still
 * answered from memory. Unlike on a real disk, the blocked processes can be killed, and the kernel ends
 * the hang after fs.lease-break-time, 45 s by default.
 */
import { closeSync, ftruncateSync, globSync, openSync } from 'node:fs';
import { join } from 'node:path';
import type { Lab } from './lab.ts';
import type { Node } from './node.ts';
import { waitFor } from './wait.ts';

/** Node.js has no fcntl(). 1024 is F_SETLEASE and 1 is F_WRLCK, which fails while the file is open elsewhere. */
const HOLD_LEASES = `
  $SIG{IO} = 'IGNORE';
  for (@ARGV) {
    open(my $file, '<', $_) or die "$_: $!";
    until (fcntl($file, 1024, 1)) { $!{EAGAIN} or die "$_: $!" }
    push @held, $file;
  }
  syswrite STDOUT, 'holding';
  sleep`;

const NEXT_SEGMENT = `
  SELECT pg_walfile_name(pg_current_wal_insert_lsn() + setting::numeric) AS name, setting::int AS bytes
  FROM pg_settings WHERE name = 'wal_segment_size'`;

const SEGMENT = 'SELECT pg_walfile_name(pg_current_wal_insert_lsn()) AS name';

type EndHang = () => Promise<void>;

/** The hang lasts until it is ended or the lab closes. */
export async function hangDisk(lab: Lab, primary: Node): Promise<EndHang> {
  const [next] = await primary.query<{ name: string; bytes: number }>(NEXT_SEGMENT);
  if (next === undefined) throw new Error(`${primary.name} did not name its next WAL segment`);
  const segment = join(primary.dataDir, 'pg_wal', next.name);
  const file = openSync(segment, 'a', 0o600);
  ftruncateSync(file, next.bytes);
  closeSync(file);
  const end = await holdLeases(lab, [segment, join(primary.dataDir, 'PG_VERSION')]);
  // The switch itself hangs if its flush includes a later record of another session.
  primary.query('SELECT pg_switch_wal()').catch(() => undefined);
  await waitFor('the switch to the next segment', 5000, async () => {
    const [now] = await primary.query<{ name: string }>(SEGMENT);
    return now?.name === next.name;
  });
  return end;
}

/** On a standby only the daemon's probes wait, because a stalled primary sends no WAL. */
export function hangStandbyDisk(lab: Lab, standby: Node): Promise<EndHang> {
  return holdLeases(lab, [join(standby.dataDir, 'PG_VERSION')]);
}

/** Blocks every write of the member's node.record. */
export function hangStateDirectory(lab: Lab, { folder }: Node): Promise<EndHang> {
  const records = globSync(join(folder, '**/node.record'));
  if (records.length === 0) throw new Error(`${folder} has no node.record`);
  return holdLeases(lab, records);
}

let holders = 0;

async function holdLeases(lab: Lab, files: readonly string[]): Promise<EndHang> {
  holders += 1;
  const name = `hung-disk-${holders}`;
  const holder = await lab.spawn(['perl', '-e', HOLD_LEASES, ...files], {
    name,
    cwd: lab.path(name),
  });
  const end = async (): Promise<void> => void (await holder.end('SIGKILL', 2000));
  lab.onClose(end);
  await waitFor('the leases on the data files', 5000, (seen) => {
    seen(holder.tail());
    return holder.tail() === 'holding';
  });
  return end;
}
