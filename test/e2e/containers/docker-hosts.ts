/** Machines that each run a Docker engine of their own, for docs/guide/docker-hosts.md. */
import { join } from 'node:path';
import { CHECKOUT } from '../../support/lab/index.ts';
import { told } from './composed.ts';
import { type Machine, Machines } from './machines.ts';

export const PAGE = 'docker-hosts';
export const EXEC = 'docker exec tenure';

/** On a volume, because an overlay file system cannot lie on another. */
const DATA_ROOT = `mkdir -p /etc/docker
printf '{"data-root": "/engines/%s"}' $(hostname) > /etc/docker/daemon.json`;
/** Loading is slow, so one engine does it. The others get hard links to its layers, which never change. */
const LOAD_IMAGE = `cd /engines
copy() { mkdir -p $2; rm -rf $2/image $2/overlay2; cp -a $1/image $2/; cp -al $1/overlay2 $2/; }
if [ -d loaded ]; then
  systemctl stop docker.socket docker; copy loaded $(hostname); systemctl start docker
else
  docker load -i /tenure.tar; docker tag $IMAGE tenure; copy $(hostname) loaded
fi`;

export function dockerHosts(subnet: string): Machines {
  return new Machines(subnet, {
    system: {
      image: told('TENURE_TEST_DOCKER_HOST'),
      flags: [
        '--security-opt=systempaths=unconfined',
        `--volume=${told('TENURE_TEST_IMAGE_FILE')}:/tenure.tar:ro`,
      ],
      upload: join(CHECKOUT, 'deploy/containers/host/compose.yml'),
      beforeBoot: DATA_ROOT,
      prepare: `sudo IMAGE=${told('TENURE_IMAGE')} flock /engines sh -ec '${LOAD_IMAGE}' && sudo chown 999 /mnt/backups`,
      log: 'docker logs tenure 2>&1 | grep -v ^tenure-etcd:.{ | tail -n 70',
    },
  });
}

export async function leaderSeenBy(host: Machine): Promise<string | undefined> {
  const members: { Member: string; Role: string }[] = JSON.parse(
    await host.run(`${EXEC} tenurectl list -f json 2> /dev/null`),
  );
  return members.find(({ Role }) => Role === 'Leader')?.Member;
}
