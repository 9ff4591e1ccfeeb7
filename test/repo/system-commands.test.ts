import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { installAdvice } from '../../src/base/packages.ts';
import { logCommand, serviceCommand, sudo } from '../../src/base/system-commands.ts';

vi.mock('../../src/base/container.ts', () => ({
  isImage: () => true,
  isContainerMachine: () => true,
}));

const SOURCE = join(import.meta.dirname, '../../src');
const COMMAND =
  /\b(sudo|systemctl|journalctl|timedatectl)[ '"`](?!\})|\bss -l|\b(apt|apt-get|dnf) install/;
const COMMENT = /^\s*(\/\*|\/\/|\*)/;
const EXEMPT = [
  'base/system-commands.ts',
  'base/packages.ts',
  // These concern root, or Debian's own service.
  'base/users/path-control.ts',
  'ctl/machines/root/',
  'machines/system/journal.ts',
  'postgres/conf/start-conf.ts',
  'postgres/process/services.ts',
  // These have a branch for containers.
  'ctl/machines/commands.ts',
  'ctl/machines/join-tokens.ts',
  // This recognizes commands.
  'health/quorum-loss.ts',
];

it('keeps the commands that the image lacks out of messages', () => {
  const found = globSync('**/*.ts', { cwd: SOURCE })
    .filter((file) => !EXEMPT.some((prefix) => file.startsWith(prefix)))
    .flatMap((file) =>
      readFileSync(join(SOURCE, file), 'utf8')
        .split('\n')
        .filter((line) => COMMAND.test(line) && !COMMENT.test(line))
        .map((line) => `${file}: ${line.trim()}`),
    );
  expect(found).toEqual([]);
});

it('names the commands of runit and Docker in a container', () => {
  expect(sudo(serviceCommand('reload', 'tenure@main'))).toBe('sv hup tenure@main');
  expect(serviceCommand('reload', 'tenure-haproxy')).toBe('sv 2 tenure-haproxy');
  expect(serviceCommand('stop', 'tenure@main')).toBe('sv -w 120 stop tenure@main');
  expect(serviceCommand('restart', 'tenure-pgbouncer')).toBe('sv -w 120 restart tenure-pgbouncer');
  expect(logCommand('tenure-etcd')).toBe("docker logs CONTAINER | grep -e '^tenure-etcd: '");
  expect(installAdvice('pgloader')).toBe("rebuild the image with --build-arg PACKAGES='pgloader'");
});
