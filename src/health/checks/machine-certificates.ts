/** The certificates that `init` made, as each machine's tenure-machine reads them from its files. */
import { EXPIRY_WARNING_MS, lifetimeMs } from '../../base/net/certificates.ts';
import { serviceCommand, sudo } from '../../base/system-commands.ts';
import type { Validity } from '../../protocol/diagnostics.ts';
import {
  type Facts,
  type Finding,
  hasOwnEtcd,
  machinesOf,
  type Results,
  type Step,
  step,
} from '../facts.ts';

const AUTHORITY = 'ca.crt';
/** Diagnostics may be this old, and show a certificate that has been renewed since. */
const DIAGNOSTICS_MS = 3_600_000;
const AUTHORITY_SETTING = /[._]ca(cert|_?file)$/;
const IMPACT = 'Outside its validity period, every new connection that verifies it fails.';

export interface Certificate {
  readonly member: string | null;
  readonly subject: string;
  readonly dates: Validity;
  readonly remedy: Step;
  /** By tenure-machine, halfway through its life. */
  readonly renewed?: boolean;
}

const issuedAt = (dates: Validity): number => Date.parse(dates.notAfter) - lifetimeMs(dates);

export const renewOn = (name: string): Step =>
  step(
    `tenure-machine renews it, and logs why it cannot. Check the clock of ${name}, and restart the service there`,
    sudo(serviceCommand('restart', 'tenure-machine')),
  );

export function* checkMachineCertificates(facts: Facts): Results {
  const rotate = step(
    'On a database machine, replace the CA, and finish as the command says',
    sudo('tenurectl rotate'),
  );
  const renew = step(
    `Get a new certificate from your CA, and run ${sudo('tenurectl certificate set FILE --key FILE')} on a database machine.`,
  );
  for (const { name, health, error } of machinesOf(facts)) {
    const fault = { severity: 'error', member: name, impact: IMPACT } as const;
    if (error?.includes('has expired'))
      yield {
        id: 'certificates.expired',
        ...fault,
        subject: 'machine.crt',
        problem: 'The certificate of machine.crt has expired.',
        remedy: [renewOn(name)],
      };
    else if (error !== undefined) yield { member: name, reason: error };
    for (const { file: subject, dates, isCompany } of health?.certificates ?? []) {
      if (dates === null)
        yield {
          id: 'certificates.unreadable',
          ...fault,
          subject,
          problem: `${subject} is missing or damaged, or postgres cannot read it.`,
          impact: 'The services that use it cannot start again.',
          remedy: [
            step(
              `On ${name}, restore /etc/tenure/tls/${subject} with postgres as its owner, or replace the machine.`,
            ),
          ],
        };
      else if (subject === AUTHORITY)
        yield* checkDates(facts, { member: null, subject, dates, remedy: rotate });
      else if (isCompany) yield* checkDates(facts, { member: name, subject, dates, remedy: renew });
      else
        yield* checkDates(facts, {
          member: name,
          subject,
          dates,
          remedy: renewOn(name),
          renewed: true,
        });
    }
  }
}

/**
 * Attributes a certificate that a service uses to the file of `init` with the same lifetime. That covers a machine
 * whose tenure-machine is stopped, and a service that has missed a renewal. Null: the file's own check covers it.
 * @param host the name or address of the service's machine
 */
export function attributed(facts: Facts, host: string, used: Certificate): Certificate | null {
  if (facts.services?.known === false) return presumed(facts, host, used);
  const machines = machinesOf(facts);
  const machine = machines.find(({ name, address }) => host === name || host === address);
  if (machine === undefined) return used;
  const files = machines.flatMap(({ health }) => health?.certificates ?? []);
  const same = files.find(({ dates }) => dates && lifetimeMs(dates) === lifetimeMs(used.dates));
  if (same?.file === AUTHORITY || same?.isCompany) return null;
  if (same === undefined && files.length > 0) return used;
  const subject = used.subject === 'ssl_cert_file' ? 'server.pem' : 'machine.crt';
  const current = machine.health?.certificates.find(({ file }) => file === subject)?.dates;
  if (current && facts.now - issuedAt(current) < DIAGNOSTICS_MS) return null;
  return { ...used, member: machine.name, subject, remedy: renewOn(machine.name), renewed: true };
}

/** Without the list of machines, a certificate of a kind that `init` issues is taken for one that tenure-machine renews. */
function presumed(facts: Facts, host: string, used: Certificate): Certificate {
  const isExternal = used.subject.startsWith('etcd') && !hasOwnEtcd(facts);
  if (isExternal || AUTHORITY_SETTING.test(used.subject)) return used;
  return { ...used, remedy: renewOn(host), renewed: true };
}

export function* checkDates({ now }: Facts, certificate: Certificate): Results {
  const { member, subject, dates, remedy, renewed } = certificate;
  const finding = (id: string, severity: Finding['severity'], when: string): Finding => ({
    id,
    severity,
    member,
    subject,
    problem: `The ${dates.authority === undefined ? 'certificate' : `CA "${dates.authority}" in the chain`} of ${subject} ${when}.`,
    impact: IMPACT,
    remedy: [remedy],
  });
  const { notBefore, notAfter } = dates;
  const leftMs = Date.parse(notAfter) - now;
  if (leftMs < 0) yield finding('certificates.expired', 'error', `expired on ${notAfter}`);
  else if (Date.parse(notBefore) > now)
    yield finding('certificates.not-yet-valid', 'error', `is not valid before ${notBefore}`);
  else if (leftMs < EXPIRY_WARNING_MS && (!renewed || leftMs < lifetimeMs(dates) / 3))
    yield finding('certificates.expiring', 'warning', `expires on ${notAfter}`);
}
