/** The edits and states of a machine with which a rotation would cut it off from its cluster. */
import { readFile } from 'node:fs/promises';
import { readIfThere } from '../../base/files.ts';
import { unloadedSettings } from '../daemon/loaded-files.ts';
import { type Machine, PASSWORD_KEYS, readDocument, textAt } from '../settings.ts';
import { certificatesIn, generationOf } from '../tls/authority-files.ts';

export async function findObstacles(machine: Machine): Promise<string[]> {
  return [...(await copies(machine)), ...(machine.witness ? [] : await daemonObstacles(machine))];
}

async function daemonObstacles({ layout, cluster }: Machine): Promise<string[]> {
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  const { replication, rewind, api } = PASSWORD_KEYS;
  const obstacles = [replication, rewind, api]
    .filter((key) => textAt(config, key) === undefined)
    .map((key) => `${layout.tenure} lacks ${key}; set it there`);
  for (const [use, role] of Object.entries(cluster.roles))
    if (textAt(config, `postgresql.authentication.${use}.username`) !== role)
      obstacles.push(
        `the ${use} role in ${layout.tenure} is not ${role}; correct it, or cluster.roles in ${layout.machine}`,
      );
  const unloaded = await unloadedSettings(layout);
  if (unloaded === 'unknown') return [...obstacles, 'its daemon is starting'];
  // Certificates also differ for a moment at each renewal.
  for (const key of unloaded.filter((one) => one.endsWith('password')))
    obstacles.push(
      `its daemon does not use ${key} of ${layout.tenure}; reload it, or remove the variable that overrides the key`,
    );
  return obstacles;
}

/** Files of the operator that hold the cluster's CA or a certificate of it, and that a configuration names. */
async function copies({ layout, scope }: Machine): Promise<string[]> {
  const replaced = [
    layout.caCert,
    layout.sitesCert,
    layout.serverCa,
    layout.cert,
    layout.serverCert,
  ];
  const setting = /^[^#;\n]*?(?:ca[-_]?file|cert(?:[-_]?file)?)[ :=]+["']?(\/[^\s"',}]+)/gm;
  const found = new Set<string>();
  for (const file of [layout.tenure, layout.etcd, layout.haproxy, layout.pgbouncer])
    for (const [, path = ''] of ((await readIfThere(file)) ?? '').matchAll(setting)) {
      if (replaced.includes(path)) continue;
      const certificates = certificatesIn(await readFile(path, 'utf8').catch(() => ''));
      if (certificates.some((one) => generationOf(one, scope) !== null))
        found.add(
          `${file} names ${path}, which depends on the cluster's CA and would not be replaced; name the file in ${layout.tls}`,
        );
    }
  return [...found];
}
