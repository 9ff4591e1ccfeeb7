/** A container that cannot become a machine says why, and leaves its volume unchanged. */
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { told } from './composed.ts';

const docker = (...words: string[]) =>
  execa('docker', words, { all: true, reject: false, timeout: 60_000 });
const run = (flags: string, command: string[]) =>
  docker(
    ...`run --rm --network none --cap-drop ALL ${flags}`.trim().split(' '),
    ...[told('TENURE_IMAGE'), ...command],
  );
const ENTER_AND_LIST =
  '/usr/lib/tenure/containers/entrypoint.sh "$@"; echo "exit $?, files: [$(ls -A /var/lib/postgresql)]"';
const FIRST = '-h db1 -e TENURE_SETUP_SCOPE=shop -e TENURE_SETUP_ADDRESS=127.0.0.1';

// Each refusal waits two seconds for tenure-health.
it.concurrent.each([
  ['set TENURE_SETUP_SCOPE on the first host', '', 'machine'],
  ['TENURE_SETUP_ADRESS is unknown', `${FIRST} -e TENURE_SETUP_ADRESS=x`, 'machine'],
  ['true or false', `${FIRST} -e TENURE_SETUP_PGBOUNCER=yes`, 'machine'],
  ['TENURE_SETUP_TOKEN needs TENURE_SETUP_JOIN', `${FIRST} -e TENURE_SETUP_TOKEN=x`, 'machine'],
  ['TENURE_SETUP_SCOPE applies only', `${FIRST} -e TENURE_SETUP_JOIN=127.0.0.1`, 'machine'],
  ['--memory', `${FIRST} -e TENURE_SETUP_MEMORY=1`, 'machine'],
  ['TENURE_SCOPE configures', `${FIRST} -e TENURE_SCOPE=shop`, 'machine'],
  [
    'would be deleted with the container',
    `${FIRST} -e TENURE_SETUP_BACKUP_REPOSITORY=/var/lib/pgbackrest`,
    'machine',
  ],
  ['--tmpfs', `${FIRST} --read-only`, 'machine'],
  ['random host name', '', 'init --scope shop --address 127.0.0.1'],
  ['--address must name', '-h db1', 'init --scope shop'],
  ['-p 2379:2379', '-h db1', 'init --scope shop --address 198.51.100.11'],
  ...[
    'POSTGRES_USER=shop',
    'POSTGRES_PASSWORD_FILE=/missing',
    'POSTGRES_HOST_AUTH_METHOD=trust',
    'POSTGRES_INITDB_ARGS=--locale=de_DE',
    'PGDATA=/data',
  ].map((variable) => [`Error: ${variable.split('=')[0]}`, `${FIRST} -e ${variable}`, 'machine']),
])('refuses with "%s"', async (cause, flags, command) => {
  const { all } = await run(flags, ['sh', '-c', ENTER_AND_LIST, 'sh', ...command.split(' ')]);
  expect(all).toContain(cause);
  expect(all.match(/^Error: /gm)).toHaveLength(1);
  expect(all).toContain('exit 1, files: []');
});

it('lets tenure-health --wait report a refusal before the container exits', async () => {
  const { stdout: id } = await run('-d -h db1', ['init', '--scope', 'shop']);
  onTestFinished(async () => void (await docker('rm', '-fv', id)));
  const { all, exitCode } = await docker('exec', id, 'tenure-health', '--wait');
  expect(all).toContain('see docker logs');
  expect(exitCode).toBe(1);
});
