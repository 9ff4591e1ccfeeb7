import { RCLONE } from '../../../backup/object-storage.ts';
import { asRoot } from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';

/** Serves /srv/s3 as S3 on port 9000 of a database machine, and makes its cluster trust the certificate. */
export async function serveBucket(machine: Machine, bucket: string): Promise<void> {
  await machine.upload(RCLONE ?? '');
  await machine.run(
    asRoot(`mkdir -p /srv/s3/${bucket}; cd /srv
      openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=${machine.name} -addext subjectAltName=DNS:${machine.name} -keyout s3.key -out s3.crt
      systemd-run /home/dba/rclone serve s3 /srv/s3 --addr :9000 --config= --cert /srv/s3.crt --key /srv/s3.key --auth-key access-key,secret-key`),
  );
  await machine.run('sudo tenurectl secret set repo1-storage-ca-file --file /srv/s3.crt');
}
