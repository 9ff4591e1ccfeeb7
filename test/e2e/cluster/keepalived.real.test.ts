/** The script that gives keepalived its priority. `npm run bench:routing` runs it with keepalived. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CHECKOUT, waitFor, withLab } from '../../support/lab/index.ts';

const SCRIPT = join(CHECKOUT, 'deploy', 'keepalived', 'tenure-vip');

it(
  'keeps the address through a lost check, and never gives it to an unconfirmed node',
  () =>
    withLab(async (lab) => {
      const file = join(lab.folder, 'role');
      const answers = ['lost', 200, 'lost', 200, 503, 'lost', 503] as const;
      const seen: string[] = [];
      const rest = createServer(({ url }, response) => {
        const answer = answers[seen.length];
        if (answer !== undefined) seen.push(`${readFileSync(file, 'utf8').trim()} ${url}`);
        if (typeof answer === 'number') response.writeHead(answer).end();
        else response.destroy();
      });
      const port = await lab.port();
      await once(rest.listen(port, '127.0.0.1'), 'listening');
      onTestFinished(() => void rest.close());
      const command = [SCRIPT, file, `http://127.0.0.1:${port}`, '--max-time', '30'];
      await lab.spawn(command, { name: 'tenure-vip', cwd: lab.folder });
      await waitFor('all checks', 50_000, () => seen.length === answers.length);
      expect(seen).toEqual([
        '-254 /primary?watch',
        '-254 /primary?watch',
        '100 /primary',
        '0 /primary',
        '100 /primary',
        '-254 /primary?watch',
        '-254 /primary?watch',
      ]);
    }),
  60_000,
);
