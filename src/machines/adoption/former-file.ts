/** Recognizes the former daemon's file of an adopted member, also after the adoption is finished. */
import { isIP } from 'node:net';
import { orElse } from '../../base/errors.ts';
import { type Tree, valueAt } from '../../base/objects.ts';
import { readSource } from '../../config/input/read.ts';
import { parseAddress } from '../../config/schema/address.ts';
import type { Layout } from '../layout.ts';
import { findMachine } from '../settings.ts';
import { type Former, formerManages } from './files.ts';

/** Null: `path` does not describe this member with a store that it has left. */
export async function formerProductOf(
  layout: Layout,
  path: string,
): Promise<Former['product'] | null> {
  const machine = await findMachine(layout).catch(() => null);
  const former = machine?.cluster.former;
  if (!machine || former === undefined || former.shared_keys || formerManages(layout)) return null;
  const tree = orElse<Tree>(() => readSource(path, {}).tree, {});
  if (String(tree.scope) !== machine.scope || String(tree.name) !== machine.name) return null;
  // Another site may use the same names.
  const host =
    parseAddress(String(valueAt(tree, ['postgresql', 'connect_address'])), 5432)?.host ?? '';
  const isElsewhere = isIP(host) !== 0 && host !== machine.address;
  // As in a copy of main.yml.
  const hasPresentStore = String(valueAt(tree, ['etcd3', 'hosts']))
    .split(',')
    .some((one) => machine.etcd3.hosts.includes(one.trim()));
  return isElsewhere || hasPresentStore ? null : former.product;
}
