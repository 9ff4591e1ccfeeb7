/**
 * Linux sends no keepalives while a statement is unacknowledged, and Node.js cannot set TCP_USER_TIMEOUT. A statement
 * of an import may take hours, so new connections test the server's machine instead of a timeout.
 */
import { connect, type Socket } from 'node:net';

const PROBE_MS = 5000;
const FAILURES = 5;

/** Destroys the socket once its machine has stopped answering. @returns the function that ends the watch */
export function watchHost(socket: Socket): () => void {
  const { remoteAddress: host, remotePort: port } = socket;
  if (host === undefined || port === undefined) return () => undefined;
  let probe: Socket | undefined;
  let [failures, bytesRead] = [0, socket.bytesRead];
  const answered = (): void => {
    failures = 0;
    probe?.destroy();
  };
  const timer = setInterval(() => {
    probe?.destroy();
    if (socket.bytesRead > bytesRead) failures = 0;
    bytesRead = socket.bytesRead;
    if (failures === FAILURES)
      return void socket.destroy(new Error(`${host} has stopped answering`));
    failures += 1;
    probe = connect({ host, port }, answered).on('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ECONNREFUSED') answered();
    });
  }, PROBE_MS);
  return () => {
    clearInterval(timer);
    probe?.destroy();
  };
}
