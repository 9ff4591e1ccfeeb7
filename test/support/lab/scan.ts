/** Compares the members of a cluster page by page, as `tenurectl scan` does. */
import { scanText } from '../../../src/ctl/scan.ts';
import { type MemberScan, SCAN_PATH, scanMembers } from '../../../src/peers/scan.ts';
import type { Node } from './node.ts';

const SCAN_MS = 600_000;

type Scanned = Pick<Node, 'name' | 'rest'>;
type Options = NonNullable<Parameters<Node['rest']>[1]>;

/** @param options for the requests, such as a login */
export async function scanNodes(
  nodes: readonly Scanned[],
  options: Options = {},
): Promise<MemberScan[]> {
  const scans: MemberScan[] = [];
  const members = nodes.map(({ name }) => ({ name, apiUrl: null }));
  for await (const scan of scanMembers(members, async ({ name }) => {
    const node = nodes.find((one) => one.name === name) as Scanned;
    const request = { method: 'POST', body: { pace: 'full' }, deadlineMs: SCAN_MS, ...options };
    return { ...(await node.rest(`/${SCAN_PATH}`, request)), why: '' };
  }))
    scans.push(scan);
  return scans;
}

/** @throws Error unless each node passes its scan, and was compared with all the others */
export async function expectEqualCopies(
  nodes: readonly Scanned[],
  options: Options = {},
): Promise<void> {
  const scans = await scanNodes(nodes, options);
  const isEqual = (scan: MemberScan): boolean =>
    scan.outcome === 'passed' &&
    nodes.every(({ name }) => name === scan.member || scan.comparedWith.includes(name));
  if (!scans.every(isEqual))
    throw new Error(`the members' data are not equal:\n${scans.map(scanText).join('\n')}`);
}
