/** Connects the scanner to the daemon's view of the cluster. */
import { upgradeProblem } from '../core/model/in-progress.ts';
import { type Access, HttpMemberApi } from '../peers/member-api.ts';
import { Scanner, type ScannerOptions } from '../scan/scanner.ts';
import type { Snapshot } from '../status/status.ts';

interface Options extends Pick<ScannerOptions, 'parts' | 'onDamage'> {
  readonly snapshot: () => Snapshot;
  readonly access: () => Access;
}

export function newScanner({ snapshot, access, ...options }: Options): Scanner {
  return new Scanner({
    ...options,
    members: () => snapshot().cluster?.members ?? [],
    api: () => new HttpMemberApi(access()),
    mayScan: () => mayScan(snapshot()),
  });
}

/** An upgrade, a restore and a clone need the disks, and replace the files. */
function mayScan({ cluster, job }: Snapshot): boolean {
  if (cluster === null || upgradeProblem(cluster) !== null || job?.outcome === null) return false;
  return cluster.members.every(({ state }) => state !== 'creating replica');
}
