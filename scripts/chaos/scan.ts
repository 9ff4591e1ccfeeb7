/** What Tenure itself says about the soundness of its members' data. */
import { join } from 'node:path';
import { execa } from 'execa';
import { decodeMember } from '../../src/store/codec/members.ts';
import { CHECKOUT, type Cluster, type Node } from '../../test/support/lab/index.ts';

const SCAN_MS = 600_000;

export interface Scan {
  /** Every chosen member was scanned to the end, and equals the others. */
  readonly passed: boolean;
  readonly foundDamage: boolean;
  readonly output: string;
}

/** Runs `tenurectl scan` with the configuration of `node`. @param members default: all */
export async function scan(node: Node, members: readonly string[] = []): Promise<Scan> {
  const args = ['-c', node.configFile, 'scan', ...members];
  const options = { reject: false, all: true, timeout: SCAN_MS } as const;
  const { exitCode, all } = await execa(join(CHECKOUT, 'bin', 'tenurectl'), args, options);
  return { passed: exitCode === 0, foundDamage: /\bDAMAGED\b/.test(all), output: all };
}

export const memberKeys = ({ scope }: Cluster): string => `/service/${scope}/members/`;

export interface Mark {
  readonly name: string;
  /** PostgreSQL cannot start on the member's data. */
  readonly isUnusable: boolean;
  readonly text: string;
}

/** The members that are marked as damaged or unusable in etcdctl's list of member keys and their values. */
export function marksIn(keysAndValues: string): Mark[] {
  const members = keysAndValues.matchAll(/\/members\/(.+)\n(\{.*\})\n/g);
  return [...members].flatMap(([, name = '', value = '']) => {
    const { tenure } = decodeMember(value, () => {});
    const mark = tenure?.damage ?? tenure?.unusable;
    if (mark === undefined) return [];
    const text = `${name} is marked as damaged: ${JSON.stringify(mark)}`;
    return [{ name, isUnusable: tenure?.unusable !== undefined, text }];
  });
}

export async function damagedMembers(cluster: Cluster): Promise<Mark[]> {
  return marksIn(await cluster.etcd.etcdctl(['get', '--prefix', memberKeys(cluster)]));
}
