/** What the daemon loads once a receiver is configured. */
export { Notifier } from './notifier.ts';
export { askPeer } from './peers.ts';
export { Transport } from './transport.ts';
