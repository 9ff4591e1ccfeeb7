/** Stands in for the ports of a machine that does not answer. */
import { readFileSync } from 'node:fs';
import { type Lab, type LabProcess, waitFor } from '../../support/lab/index.ts';
import { PYTHON } from './clients.ts';

/** The kernel accepts connections for a listener until its queue is full, and then drops every SYN. */
const LISTENERS = `import signal, socket, sys
kept = []
for port in sys.argv[3:]:
    address = (sys.argv[2], int(port))
    kept += [socket.create_server(address, backlog=0 if sys.argv[1] == 'off' else 4096), socket.socket()]
    kept[-1].setblocking(False)
    kept[-1].connect_ex(address)
print('ready', flush=True)
signal.pause()`;

/** Makes these free ports behave like those of a machine without power, or of a hung program, which accepts and stays silent. */
export async function deadPorts(
  lab: Lab,
  state: 'off' | 'hung',
  address: string,
  ports: readonly number[],
): Promise<LabProcess> {
  const command = [PYTHON, '-c', LISTENERS, state, address, ...ports.map(String)];
  const log = `${lab.path('commands')}/${state}-${performance.now()}.log`;
  const running = await lab.spawn(command, { name: state, cwd: lab.path('commands'), log });
  await waitFor('the listeners', 30_000, () => readFileSync(log, 'utf8').startsWith('ready'));
  return running;
}
