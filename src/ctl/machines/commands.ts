/** The commands that set up and remove machines. */

import { isContainerMachine } from '../../base/container.ts';
import { become, isRoot, serviceAccount } from '../../base/users/account.ts';
import { keepFiles } from '../../base/users/kept-files.ts';
import { controllerOf } from '../../base/users/path-control.ts';
import { type Cluster, withCluster } from '../../machines/cluster.ts';
import { prepareEtcd } from '../../machines/etcd/prepare.ts';
import { layoutFrom } from '../../machines/layout.ts';
import { MAX_MACHINES } from '../../machines/registry.ts';
import { explainLockout } from '../../machines/rotation/missed.ts';
import { serveMachine } from '../../machines/service/service.ts';
import { enableServices } from '../../machines/system/runit.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { isPretty, withResult } from '../results.ts';
import { adopt } from './adopt/command.ts';
import type { MachineCommands, RootOption } from './arguments.ts';
import { changeCertificate, readCertificate } from './certificate/command.ts';
import { printConnection } from './connection/command.ts';
import { issueToken, joinAdvice, listTokens, revokeToken } from './join-tokens.ts';
import { leave } from './leave/command.ts';
import { listMachines, removeMachine } from './members.ts';
import { migrateConfig } from './migrate-config/command.ts';
import { durationFrom, wholeFrom } from './option-values.ts';
import { recover } from './recover/command.ts';
import { setAddress } from './recover/set-address.ts';
import { reindex } from './reindex.ts';
import { renewPools } from './renew-pools.ts';
import { updateServices } from './root/units.ts';
import { serveRootTasks } from './root/worker.ts';
import { rotate } from './rotate/command.ts';
import { changeSecrets, listSecrets, refuseWitness } from './secret/commands.ts';
import { filesOfSecretsFile, readValues } from './secret/input.ts';
import { init } from './setup/init.ts';
import { join } from './setup/join.ts';
import { throwWithWayOut } from './way-out.ts';

function on(options: RootOption, work: (cluster: Cluster) => Promise<void>): Promise<void> {
  const layout = layoutFrom(options);
  if (isRoot()) become(controllerOf([layout.machine]) ?? serviceAccount());
  return withCluster(layout, (cluster) =>
    work(cluster)
      .catch((error: unknown) => explainLockout(cluster.machine, error))
      .catch((error: unknown) => throwWithWayOut(cluster.machine, error)),
  );
}

export function machineCommands(terminal: Terminal): MachineCommands {
  return {
    init: (options) => withResult(terminal, options, (output) => init(options, output)),
    join: (host, options) => withResult(terminal, options, (output) => join(host, options, output)),
    createToken: async (options) => {
      const uses = wholeFrom('--uses', options.uses, 1, MAX_MACHINES);
      const ttlMs = durationFrom('--ttl', options.ttl, 1);
      await on(options, (cluster) =>
        withResult(terminal, options, async () => {
          const token = await issueToken(cluster, { uses, ttlMs });
          if (isPretty(options)) terminal.say(joinAdvice(token));
          return token;
        }),
      );
    },
    connection: (options) => on(options, (one) => printConnection(terminal, one, options)),
    listTokens: (options) => on(options, (one) => listTokens(terminal, one, options.format)),
    revokeToken: (id, options) => on(options, (one) => revokeToken(terminal, one, id)),
    setSecrets: async (names, options) => {
      if (isRoot()) {
        const owner = controllerOf([layoutFrom(options).machine]) ?? serviceAccount();
        keepFiles([options.file, ...(await filesOfSecretsFile(options.secretsFile))], owner);
      }
      await on(options, async (cluster) => {
        refuseWitness(cluster);
        const values = await readValues(terminal, names, options, process.stdin.isTTY);
        await changeSecrets(terminal, cluster, values, options.force === true);
      });
    },
    listSecrets: (options) => on(options, (one) => listSecrets(terminal, one, options.format)),
    removeSecrets: (names, options) => {
      const changes = new Map(names.map((name) => [name, null]));
      return on(options, (one) => changeSecrets(terminal, one, changes, options.force === true));
    },
    setCertificate: (file, options) => {
      if (isRoot()) {
        const owner = controllerOf([layoutFrom(options).machine]) ?? serviceAccount();
        keepFiles([file, options.key, options.ca], owner);
      }
      return on(options, async (one) => {
        refuseWitness(one);
        await changeCertificate(terminal, one, await readCertificate(one, file, options), options);
      });
    },
    removeCertificate: (options) =>
      on(options, async (one) => {
        refuseWitness(one);
        await changeCertificate(terminal, one, null, options);
      }),
    listMachines: (options) => on(options, (one) => listMachines(terminal, one, options.format)),
    removeMachine: (name, options) =>
      on(options, (one) => removeMachine(terminal, one, name, options)),
    rotate: (options) => on(options, (one) => rotate(terminal, one.machine, options)),
    renewPools: (options) => on(options, (one) => renewPools(terminal, one, options)),
    reindex: (options) => on(options, (one) => reindex(terminal, one, options)),
    recover: (options) => recover(options, terminal),
    setAddress: (address, options) => setAddress(address, options, terminal),
    adopt: (options) => adopt(options, terminal),
    leave: (options) => leave(options, terminal),
    updateServices: async () => {
      if (isContainerMachine()) return await on({}, ({ machine }) => enableServices(machine));
      if (!isRoot()) throw new Error('run this with sudo');
      terminal.say(
        (await updateServices(layoutFrom({})))
          ? 'The units are up to date. Once all machines have this release, run: sudo tenurectl restart --rolling --pending'
          : 'tenure-machine is not enabled here; nothing was changed.',
      );
    },
    migrateConfig: (options) => on(options, (one) => migrateConfig(terminal, one, options)),
    serveRoot: (options) => serveRootTasks(layoutFrom(options)),
    prepareEtcd: async (options) => {
      if (isRoot()) throw new Error('run tenure-etcd as postgres, not as root');
      const ready = await prepareEtcd(layoutFrom(options), (line) => terminal.warn(line));
      // bin/tenure-etcd reads this.
      terminal.say(ready ? 'start' : 'again');
    },
    serve: async (options) => {
      await serveMachine(layoutFrom(options), (line) => terminal.say(line));
    },
  };
}
