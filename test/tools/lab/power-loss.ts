/** Run by machines.real.test.ts inside namespaces: cuts one machine's power and prints what a client sees. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { NamespaceMachines } from '../../support/lab/machines.ts';
import { runScript } from '../../support/lab/script.ts';

await runScript(async (lab) => {
  const machines = await NamespaceMachines.create(lab, { haproxy: false });
  const { etcd } = machines.cluster;
  const node = machines.cluster.node('n1');
  const member = etcd.member(0);
  await etcd.moveLeader('e3');
  const socket = connect({ host: node.address, port: member.clientPort }).resume();
  await once(socket, 'connect');
  socket.on('error', () => {});

  await machines.cutPower(node);
  const request = await member.status().catch((error: Error) => error.name);
  await etcd.etcdctl(['put', 'key', 'written during the outage'], etcd.member(1));
  const down = { request, connection: socket.readyState, etcdRuns: member.process?.isAlive() };

  await machines.restorePower(node);
  await etcd.ready();
  const value = await etcd.etcdctl(['get', 'key', '--print-value-only'], member);
  process.stdout.write(JSON.stringify({ down, restored: value.trim() }));
  return 0;
});
