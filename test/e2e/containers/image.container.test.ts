/** The images by themselves: their size, their programs, and the links that mounts must not break. */
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it } from 'vitest';
import { CHECKOUT } from '../../support/lab/index.ts';
import { told } from './composed.ts';

const LARGEST_MB = 720;

async function sizeMb(image: string): Promise<number> {
  return (
    Number((await execa('docker', ['image', 'inspect', '-f', '{{.Size}}', image])).stdout) / 1e6
  );
}

/** Runs the image to its end. */
function ended(options: string[], ...command: string[]) {
  const args = ['run', '--rm', '--network=none', ...options, told('TENURE_IMAGE'), ...command];
  return execa('docker', args, { all: true, reject: false });
}

describe('the image', () => {
  it(`is at most ${LARGEST_MB} MB larger than its base`, async () => {
    const base = await sizeMb(told('TENURE_TEST_BASE'));
    for (const name of ['TENURE_IMAGE', 'ETCD_IMAGE', 'HAPROXY_IMAGE']) {
      const size = await sizeMb(told(name));
      const added = Math.round(size - base);
      process.stdout.write(`${name}: ${Math.round(size)} MB, base + ${added} MB\n`);
      expect(added).toBeLessThanOrEqual(LARGEST_MB);
    }
  });

  it('says which secret it was not given', async () => {
    const { exitCode, all: output } = await ended(['--env=TENURE_SUPERUSER_PASSWORD=geheim']);
    expect(exitCode).toBe(1);
    expect(output).toContain(
      'neither TENURE_REPLICATION_PASSWORD nor TENURE_REPLICATION_PASSWORD_FILE',
    );
    expect(output).not.toContain('geheim');
  });

  it('runs options of the daemon, and other programs', async () => {
    expect((await ended([], '--version')).all).toMatch(/tenure \d/);
    expect((await ended([], 'psql', '--version')).all).toContain('(PostgreSQL) 17');
    // For edit-config.
    expect((await ended([], 'editor', '--version')).all).toContain('nano');
  });
});

describe('the links that a whole machine needs', () => {
  const run = async (options: string[], script: string) =>
    (await ended(options, 'sh', '-ec', script)).all;

  it.each(['--read-only', '--user=1234', '--user=root'])('can be read with %s', async (option) => {
    expect(await run([option], 'cat /etc/tenure/tenure.yml')).toContain('scope: tenure');
  });

  it.each([
    ['deploy/haproxy/haproxy.cfg', '/etc/tenure/tenure.yml', '/etc/tenure/tenure.yml'],
    ['deploy/haproxy', '/etc/tenure', '/etc/tenure/haproxy.cfg'],
    ['deploy/haproxy', '/var/lib/tenure', '/var/lib/tenure/haproxy.cfg'],
  ])('let a sidecar mount %s at %s', async (source, target, file) => {
    const options = ['--read-only', `--volume=${join(CHECKOUT, source)}:${target}:ro`];
    const script = `test ! -e /var/lib/postgresql/tenure.d; cat ${file}`;
    expect(await run(options, script)).toContain('listen primary');
  });
});
