/** The validity dates of the certificates of the REST API, PostgreSQL and etcd. */
import { EXPIRY_WARNING_MS } from '../../base/net/certificates.ts';
import type { Validity } from '../../protocol/diagnostics.ts';
import {
  diagnosed,
  type Facts,
  type Finding,
  need,
  type Results,
  type Step,
  step,
} from '../facts.ts';
import { psql, RELOAD_SQL, tenurectl } from '../remedies.ts';
import { checkRotation } from './rotation.ts';

export function* checkCertificates(facts: Facts): Results {
  yield* checkRotation(facts);
  const members = yield* diagnosed(facts);
  const replace = (name: string, setting: string): Step =>
    step(
      `On ${name}, put a valid certificate into the file that ${setting} names; then reload`,
      setting.startsWith('ssl_')
        ? psql(facts, name, [RELOAD_SQL])
        : tenurectl(facts, 'reload', [name]),
    );
  for (const { name, certificates, postgresCertificates, logins } of members) {
    for (const one of [...certificates, ...((yield* need(name, postgresCertificates)) ?? [])])
      yield* checkDates(facts, name, one.setting, one, replace(name, one.setting));
    // PostgreSQL presents the old certificate until it is reloaded, whatever the file holds.
    for (const { target, certificate } of logins.known ? logins.value : [])
      if (certificate)
        yield* checkDates(
          facts,
          target,
          'ssl_cert_file',
          certificate,
          replace(target, 'ssl_cert_file'),
        );
  }
  const endpoints = [...facts.etcd, ...members.flatMap(({ etcd }) => etcd)].filter(({ url }) =>
    url.startsWith('https:'),
  );
  for (const { url, metrics } of endpoints) {
    if (metrics.known && metrics.value.certificate)
      yield* checkDates(
        facts,
        null,
        `etcd at ${url}`,
        metrics.value.certificate,
        step("Replace the files that etcd's --cert-file and --key-file name."),
      );
    else if (!metrics.known && !endpoints.some((other) => other.url === url && other.metrics.known))
      yield { member: null, reason: `the certificate of ${url} is unknown: ${metrics.why}` };
  }
  for (const { name, tlsFailure } of facts.members)
    if (tlsFailure !== undefined)
      yield {
        id: 'certificates.rejected',
        severity: 'error',
        member: name,
        problem: `The TLS connection to the REST API fails: ${tlsFailure}`,
        impact:
          'tenurectl, and members with the same TLS settings, cannot reach this member, which a switchover needs.',
        remedy: [
          step(
            `Renew the certificate and send SIGHUP to the daemon on ${name}, or correct ctl.cacert and ctl.certfile.`,
          ),
        ],
      };
}

function* checkDates(
  { now }: Facts,
  member: string | null,
  what: string,
  { notBefore, notAfter }: Validity,
  remedy: Step,
): Results {
  const finding = (id: string, severity: Finding['severity'], when: string): Finding => ({
    id,
    severity,
    member,
    problem: `The certificate of ${what} ${when}.`,
    impact: 'Outside its validity period, every new connection that verifies it fails.',
    remedy: [remedy],
  });
  const leftMs = Date.parse(notAfter) - now;
  if (leftMs < 0) yield finding('certificates.expired', 'error', `expired on ${notAfter}`);
  else if (Date.parse(notBefore) > now)
    yield finding('certificates.not-yet-valid', 'error', `is not valid before ${notBefore}`);
  else if (leftMs < EXPIRY_WARNING_MS)
    yield finding('certificates.expiring', 'warning', `expires on ${notAfter}`);
}
