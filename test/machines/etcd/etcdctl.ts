/** etcdctl for a test machine's own etcd member. */
import { run } from '../../support/lab/run.ts';
import { PORTS, type TestMachine } from '../site.ts';

export const etcdctlOptions = ({ address, layout }: TestMachine): string[] => [
  `--endpoints=https://${address}:${PORTS.etcdClient}`,
  ...['--cacert', layout.caCert, '--cert', layout.cert, '--key', layout.key],
];

export async function etcdctl(machine: TestMachine, ...args: string[]): Promise<string> {
  return (await run(['etcdctl', ...etcdctlOptions(machine), ...args])).trim();
}
