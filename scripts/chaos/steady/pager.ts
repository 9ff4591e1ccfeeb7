/** Collects the notifications of a cluster. A command receives them, because each machine has its own loopback. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NetworkedSite } from '../../../test/machines/networked-site.ts';
import { succeeded } from '../../../test/machines/site.ts';

export interface Page {
  readonly at: string;
  readonly title: string;
  readonly findings?: readonly { readonly id: string }[];
}

/** @returns a function that gives all messages so far. A test message has shown that they arrive. */
export async function collectMessages({ lab, machines }: NetworkedSite): Promise<() => Page[]> {
  const [db1] = machines;
  const folder = lab.path('pager');
  const [received, secret] = [join(folder, 'messages.jsonl'), join(folder, 'notify-command')];
  writeFileSync(received, '');
  writeFileSync(secret, `/bin/sh -c 'printenv NOTIFY_JSON >> ${received}'`);
  succeeded(await db1.run('secret', 'set', 'notify-command', '--file', secret));
  succeeded(await db1.ctl('notify', 'test'));
  const read = (): Page[] =>
    (readFileSync(received, 'utf8').match(/.+/g) ?? []).map((line) => JSON.parse(line));
  if (read().length === 0) throw new Error('the test message has not arrived');
  return read;
}
