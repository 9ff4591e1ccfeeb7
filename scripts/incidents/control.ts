/** A socket in the lab's folder, through which `systemctl` and a person outside the lab's namespaces reach the run. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { messageOf } from '../../src/base/errors.ts';
import type { Lab } from '../../test/support/lab/index.ts';

/** Gets the text after the request's first word. Its error makes the request fail. */
export type Handler = (rest: string) => Promise<string> | string;

export const socketOf = (lab: Lab): string => join(lab.folder, 'control.sock');

/** Splits off the first word. */
export function firstWord(line: string): [word: string, rest: string] {
  const [, word = '', rest = ''] = /^\s*(\S*)\s*(.*)$/s.exec(line) ?? [];
  return [word, rest];
}

/** @returns the path of a program that sends its arguments as a request */
export async function serve(lab: Lab, handlers: ReadonlyMap<string, Handler>): Promise<string> {
  const answer = async (line: string): Promise<string> => {
    const [word, rest] = firstWord(line);
    const handler = handlers.get(word);
    if (handler === undefined) throw new Error(`allowed: ${[...handlers.keys()].join(', ')}`);
    return await handler(rest);
  };
  const server = createServer((request, response) => {
    void text(request)
      .then(answer)
      .then(
        (result) => response.end(result && `${result}\n`),
        (error: unknown) => response.writeHead(400).end(`${messageOf(error)}\n`),
      );
  });
  await once(server.listen(socketOf(lab)), 'listening');
  lab.onClose(async () => server.close().closeAllConnections());
  const program = join(lab.folder, 'control');
  const request = `curl -s --fail-with-body --unix-socket ${socketOf(lab)} --data-raw "$*" http://localhost/`;
  writeFileSync(program, `#!/bin/sh\nexec ${request}\n`, { mode: 0o755 });
  return program;
}
