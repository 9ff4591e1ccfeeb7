/**
 * The question whether a server has TLS, and the connection that it was asked over: where there is none, libpq goes
 * on with that one (`sslmode` prefer). pg begins anew, and each connection costs the server a process.
 */
import { createConnection, type Socket } from 'node:net';

/** Protocol: length 8, code 80877103. */
const TLS_REQUEST = Buffer.from([0, 0, 0, 8, 4, 210, 22, 47]);

/**
 * Has no deadline: whoever asks destroys the socket.
 * @param opened told of the socket at once
 * @returns connected, as pg takes a `stream`; null: the server has TLS, or said something else
 * @throws Error there is no connection, or it ended without an answer
 */
export function connectedWithoutTls(
  { host, port }: { readonly host: string; readonly port: number },
  opened: (socket: Socket) => void,
): Promise<Socket | null> {
  return new Promise((resolve, reject) => {
    const socket = createConnection({ host, port }, () => socket.write(TLS_REQUEST));
    opened(socket);
    // Stays: pg adds its own only when it connects.
    socket.on('error', reject);
    socket.once('close', () => reject(new Error('Connection terminated unexpectedly')));
    socket.once('data', (answer) => {
      if (answer.toString('latin1') === 'N') return resolve(connected(socket));
      socket.destroy();
      resolve(null);
    });
  });
}

/** pg connects whatever it is given, and begins when that has happened. */
function connected(socket: Socket): Socket {
  socket.connect = () => {
    queueMicrotask(() => socket.emit('connect'));
    return socket;
  };
  return socket;
}
