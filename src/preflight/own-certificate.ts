/**
 * Checks before startup that members can reach each other over HTTPS. Patroni does not verify the address in a
 * certificate, so a wrong one may have gone unnoticed. Both sides of the handshake run in this process.
 */
import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { connect, TLSSocket } from 'node:tls';
import { RealClock, within } from '../base/clock.ts';
import { connectionProblem } from '../base/net/tls.ts';
import type { Config, TlsInForce } from '../config/index.ts';

/** For a handshake without a network, ms. */
const HANDSHAKE_MS = 5_000;

/** One line when a member with the same configuration could not ask this one. Never rejects. */
export async function ownCertificateWarnings(
  { restapi }: Pick<Config, 'restapi'>,
  { rest, peers }: Pick<TlsInForce, 'rest' | 'peers'>,
): Promise<readonly string[]> {
  if (rest === null || peers.insecure) return [];
  const { verifyClient, ...shown } = rest;
  const { names, insecure: _insecure, ...material } = peers;
  const [ours, theirs] = duplexPair();
  const server = new TLSSocket(ours, {
    ...shown,
    isServer: true,
    requestCert: verifyClient !== 'none',
  });
  // The client side reports the error.
  server.on('error', () => undefined);
  const client = connect({ ...material, socket: theirs, host: restapi.connect_address.host });
  try {
    await within(new RealClock(), HANDSHAKE_MS, 'a TLS handshake', once(client, 'secureConnect'));
    return [];
  } catch (error) {
    return [
      `restapi.certfile: members with this configuration cannot connect to this REST API, which a switchover needs: ${connectionProblem(error, names)}; replace the certificate, correct ctl.cacert, or temporarily set ctl.insecure: true`,
    ];
  } finally {
    client.destroy();
    server.destroy();
  }
}
