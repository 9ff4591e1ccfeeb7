/** When a connection is retried with or without TLS, and when the password must not be sent. */
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { clientConfig } from '../../../src/postgres/sql/connect.ts';
import { type Destination, Dial, newClient } from '../../../src/postgres/sql/session.ts';

const ENCRYPTION_REQUEST = 80_877_103;
const opened: (() => unknown)[] = [];
afterEach(() => {
  for (const close of opened.splice(0)) close();
});

/** Messages of a server of PostgreSQL. */
const message = (type: string, ...parts: readonly (number | string)[]): Buffer => {
  const body = Buffer.concat(
    parts.map((part) => {
      if (typeof part === 'string') return Buffer.from(`${part}\0`);
      const number = Buffer.alloc(4);
      number.writeInt32BE(part);
      return number;
    }),
  );
  const head = Buffer.alloc(5, type);
  head.writeInt32BE(body.length + 4, 1);
  return Buffer.concat([head, body]);
};
const WELCOME = Buffer.concat([message('R', 0), Buffer.from('Z\0\0\0\x05I', 'latin1')]);
const refusal = (code: string): Buffer =>
  Buffer.from(
    `E${'\0\0\0'}${String.fromCharCode(4 + 8 + code.length + 5)}SFATAL\0C${code}\0Mno\0\0`,
    'latin1',
  );

interface Server {
  /** Connections so far: each costs a real server a process. */
  connections: number;
  readonly config: Destination;
  /** The requests in order: `TLS`, or `plain` with what the client sent. */
  readonly heard: string[];
}

/** A server without TLS. @param answer to a startup message */
async function serving(answer: (socket: Socket) => void, words = {}): Promise<Server> {
  const heard: string[] = [];
  const server = createServer((socket) => {
    let started = false;
    found.connections += 1;
    socket.on('error', () => undefined);
    socket.on('data', (data: Buffer) => {
      const type = data.toString('latin1', 0, 1);
      if (started && type === 'X') return;
      if (started) {
        heard.push(type);
        socket.end();
      } else if (data.length === 8 && data.readInt32BE(4) === ENCRYPTION_REQUEST) {
        heard.push('TLS');
        socket.write('N');
      } else {
        started = true;
        heard.push('plain');
        answer(socket);
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  opened.push(() => server.close());
  const target = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const user = { username: 'u', password: 'secret', ...words };
  const found: Server = { config: clientConfig(target, user, 'postgres'), heard, connections: 0 };
  return found;
}

async function dialling(config: Destination): Promise<string> {
  const dial = new Dial((one) => newClient(one, 2_000, () => undefined));
  opened.push(() => dial.abandon());
  return await dial.connect(config).then(
    () => 'connected',
    (error: Error) => error.message,
  );
}

describe('a server without TLS', () => {
  const welcome = (socket: Socket): unknown => socket.write(WELCOME);

  test.each([
    [{}, 'connected', ['TLS', 'plain']],
    [{ sslmode: 'prefer' }, 'connected', ['TLS', 'plain']],
    [{ sslmode: 'allow' }, 'connected', ['plain']],
    [{ sslmode: 'disable' }, 'connected', ['plain']],
    [{ sslmode: 'require' }, 'The server does not support SSL connections', ['TLS']],
  ])('with %j: %s', async (words, result, order) => {
    const server = await serving(welcome, words);
    expect(await dialling(server.config)).toBe(result);
    expect(server.heard).toEqual(order);
    expect(server.connections).toBe(1);
  });

  test('is disconnected when the caller gives up waiting for its reply to the SSLRequest', async () => {
    const { promise, resolve } = Promise.withResolvers<Socket>();
    const server = createServer((socket) => resolve(socket.resume()));
    await new Promise<void>((listens) => server.listen(0, '127.0.0.1', listens));
    opened.push(() => server.close());
    const target = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
    const dial = new Dial((one) => newClient(one, 0, () => undefined));
    const connecting = dial.connect(clientConfig(target, { username: 'u' }, 'postgres'));
    const ended = expect(connecting).rejects.toThrow('terminated');
    const socket = await promise;
    const closed = new Promise((resolve) => socket.once('close', resolve));
    dial.abandon();
    await Promise.all([ended, closed]);
  });

  test('is not assumed to have TLS when it closes the connection, as in a crash', async () => {
    let connections = 0;
    const server = createServer((socket) => {
      const first = connections === 0;
      connections += 1;
      socket.on('error', () => undefined);
      socket.on('data', (data: Buffer) => {
        if (first) socket.destroy();
        else if (data.length === 8) socket.write('N');
        else socket.write(WELCOME);
      });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    opened.push(() => server.close());
    const target = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
    const config = clientConfig(target, { username: 'u', sslmode: 'prefer' }, 'postgres');
    expect(await dialling(config)).toBe('Connection terminated unexpectedly');
    expect(await dialling(config)).toBe('connected');
    expect(connections).toBe(2);
  });

  test('is tried with TLS after refusing a plain connection only in mode allow', async () => {
    const refusing = (code: string) => (socket: Socket) => void socket.end(refusal(code));
    const asked = async (code: string): Promise<readonly string[]> => {
      const { config, heard } = await serving(refusing(code), { sslmode: 'allow' });
      expect(await dialling(config)).toBe('no');
      return heard;
    };
    expect(await asked('28000')).toEqual(['plain', 'TLS']);
    expect(await asked('28P01')).toEqual(['plain']);
    expect(await asked('53300')).toEqual(['plain']);
  });
});

describe('channel_binding: require', () => {
  const words = { sslmode: 'disable', channel_binding: 'require' };
  const text = 'channel_binding is require, but the server did not offer TLS channel binding';

  test.each([
    ['a password in clear text', message('R', 3)],
    ['no password at all', WELCOME],
    ['SCRAM without binding', message('R', 10, 'SCRAM-SHA-256', '')],
  ])('refuses a server that wants %s, and sends it no password', async (_what, answer) => {
    const { config, heard } = await serving((socket) => void socket.write(answer), words);
    expect(await dialling(config)).toBe(text);
    expect(heard).toEqual(['plain']);
  });

  test('is the setting that withholds the password', async () => {
    const asks = message('R', 3);
    const { config, heard } = await serving((socket) => void socket.write(asks), {
      sslmode: 'disable',
    });
    expect(await dialling(config)).not.toBe('connected');
    expect(heard).toEqual(['plain', 'p']);
  });
});
