/** Run by link-faults.real.test.ts inside namespaces: prints what arrives at an echo server under each fault of a link. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { waitFor, within } from '../../support/lab/index.ts';
import { CLIENTS, Network } from '../../support/lab/network.ts';
import { runScript } from '../../support/lab/script.ts';

const [PORT, OTHER_PORT] = [7001, 7002];
const SERVER = `
  const udp = require('dgram').createSocket('udp4');
  udp.on('message', (bytes, from) => udp.send(bytes.subarray(0, 1), from.port, from.address)).bind(${PORT});
  for (const port of [${PORT}, ${OTHER_PORT}]) require('net').createServer((one) => one.on('error', () => {})).listen(port);`;
const SILENCE_MS = 1000;
/** They fit into the server's receive buffer. */
const DATAGRAMS = 64;

await runScript(async (lab) => {
  const network = await Network.create([['n1', 'e1'], 'n2']);
  const { address, enter } = network.place('n1');
  await lab.spawn([...enter, process.execPath, '-e', SERVER], { name: 'echo', cwd: lab.folder });

  /** The number of answers to a series of datagrams of this size. */
  async function answers(bytes = 100): Promise<number> {
    const socket = createSocket('udp4');
    let count = 0;
    socket.on('message', () => {
      count += 1;
    });
    for (let sent = 0; sent < DATAGRAMS; sent += 1)
      await new Promise((resolve) => socket.send(Buffer.alloc(bytes), PORT, address, resolve));
    while (count < DATAGRAMS && (await within(SILENCE_MS, once(socket, 'message'))));
    socket.close();
    return count;
  }

  async function connects(port: number): Promise<boolean> {
    const socket = connect({ host: address, port });
    const connected = once(socket, 'connect').catch(() => undefined);
    return (await within(SILENCE_MS, connected).finally(() => socket.destroy())) !== undefined;
  }

  async function under<T>(fault: Promise<void>, look: () => Promise<T>): Promise<T> {
    await fault;
    return await look().finally(() => network.mend());
  }

  const peers = [CLIENTS];
  await waitFor('the echo server', 20_000, () => connects(OTHER_PORT));
  const seen = {
    otherLink: await under(network.drop('n1', {}), answers),
    sent: await under(network.drop('n1', {}, { peers, direction: 'sent' }), answers),
    half: await under(
      network.drop('n1', { share: 0.5 }, { peers, direction: 'received' }),
      answers,
    ),
    // The headers of IP and UDP have 28 bytes.
    sizes: await under(network.drop('n1', { largerThan: 1300 }, { peers }), async () => [
      await answers(1272),
      await answers(1273),
    ]),
    ports: await under(network.drop('n1', { port: PORT }, { peers }), async () => [
      await connects(PORT),
      await connects(OTHER_PORT),
    ]),
    flaps: await under(network.flap('n1', { downMs: 2000, upMs: 500 }, { peers }), async () => {
      for (const up of [false, true, false])
        await waitFor(`up: ${up}`, 20_000, async () => (await connects(PORT)) === up);
      return true;
    }),
    mended: await answers(1400),
  };
  process.stdout.write(JSON.stringify(seen));
  return 0;
});
