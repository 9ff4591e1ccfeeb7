/** Generates etcd.yml, for etcd 3.4 and later. */
import { join } from 'node:path';
import { serviceCommand } from '../../base/system-commands.ts';
import { httpsUrl, listenAddress } from '../layout.ts';
import { commented, type Machine } from '../settings.ts';

/**
 * The settings that admit a peer from any source address.
 * etcd rejects a peer whose packets come from an address that its certificate does not name, as with NAT or a second
 * address. The certificate of the cluster's CA is proof enough. etcd 3.4 and most of 3.5 have the option only under
 * the name of its Go field; every version ignores the key that it does not know.
 */
export const ANY_SOURCE_ADDRESS = {
  top: { PeerTLSInfo: { SkipClientSANVerify: true } },
  peer: 'skip-client-san-verification',
} as const;

export function etcdConfig(machine: Machine): string {
  const { name, address, first, layout, ports } = machine;
  const client = httpsUrl(address, ports.etcdClient);
  const peer = httpsUrl(address, ports.etcdPeer);
  const security = {
    'cert-file': layout.cert,
    'key-file': layout.key,
    'trusted-ca-file': layout.caCert,
    'client-cert-auth': true,
  };
  const tree = {
    name,
    'listen-client-urls': httpsUrl(listenAddress(machine), ports.etcdClient),
    'advertise-client-urls': client,
    'listen-peer-urls': httpsUrl(listenAddress(machine), ports.etcdPeer),
    'initial-advertise-peer-urls': peer,
    'client-transport-security': security,
    'peer-transport-security': { ...security, [ANY_SOURCE_ADDRESS.peer]: true },
    ...ANY_SOURCE_ADDRESS.top,
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'pre-vote': true,
    'strict-reconfig-check': true,
    'auto-compaction-mode': 'periodic',
    'auto-compaction-retention': '1h',
    'snapshot-count': 10_000,
    logger: 'zap',
    'log-level': 'warn',
    'initial-cluster-state': 'existing',
    ...(first && {
      'data-dir': join(layout.etcdData, 'first'),
      'initial-cluster': `${name}=${peer}`,
    }),
  };
  return commented(tree, {
    '': `This machine's etcd member. After a change, run: ${serviceCommand('restart', 'tenure-etcd')}`,
    'client-transport-security': "Clients and peers need a certificate of the cluster's CA.",
    PeerTLSInfo: 'A peer with such a certificate may connect from any address.',
    'heartbeat-interval':
      'For a LAN, in ms. Between distant zones, raise both on all machines: the first to the\nround-trip time, the second to ten times that.',
    'auto-compaction-mode': 'Keeps one hour of old revisions.',
    'initial-cluster-state':
      'tenure-machine maintains the keys from here on. etcd runs only while initial-cluster is set.',
  });
}
