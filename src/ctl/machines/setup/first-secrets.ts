/** The step of `init` that creates the cluster's CA and passwords. */
import { createEmpty, writeAtomically } from '../../../base/files.ts';
import type { Machine } from '../../../machines/settings.ts';
import { newPasswords, passwordsText, settingsText } from '../../../machines/settings.ts';
import { createAuthority, ensureRequest, issue } from '../../../machines/tls/certificates.ts';
import type { Step } from '../../../procedures/step-list.ts';
import type { BackupSetup } from './backups/setup.ts';
import type { ExternalEtcd } from './external-etcd.ts';
import { createDirectories, type Host, installEtcdFiles } from './install.ts';

export function secretsStep(
  host: Host,
  machine: Machine,
  external: ExternalEtcd | null,
  keepsPassword: boolean,
  backups?: BackupSetup,
): Step {
  const { layout, scope, cluster } = machine;
  const create = async (): Promise<void> => {
    const request = await ensureRequest(layout);
    await createAuthority(layout, scope);
    const certificate = await issue(layout, { ...machine, request }, cluster.certificate_seconds);
    await writeAtomically(layout.cert, certificate, 0o600);
    const restored = await backups?.save();
    const passwords = restored ?? {
      ...newPasswords(),
      ...(keepsPassword && { superuser: undefined }),
    };
    await writeAtomically(layout.passwords, passwordsText(passwords), 0o600);
    const etcd3 = await installEtcdFiles(machine, machine.etcd3, external?.files ?? {});
    if (cluster.own_etcd) await createEmpty(layout.foundEtcd, 0o600);
    // Written last: with this file, a later run continues after this step.
    await writeAtomically(layout.machine, settingsText({ ...machine, etcd3 }), 0o600);
  };
  return {
    title: "Create the cluster's CA, this machine's certificate and the passwords",
    details: [layout.tls, layout.passwords, layout.machine],
    run: async () => {
      await createDirectories(host, machine);
      await create();
    },
  };
}
