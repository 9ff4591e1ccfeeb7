/** What keeps a running cluster from being adopted, each with its remedy. Pure. */
import { isIP } from 'node:net';
import { isAbsolute, join } from 'node:path';
import { valueAt } from '../../../base/objects.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../../base/program-versions.ts';
import { isWildcard } from '../../../config/schema/address.ts';
import { parseBoolean } from '../../../config/schema/values.ts';
import { asksForStandbyCluster } from '../../../core/model/settings.ts';
import { MAX_MACHINES } from '../../../machines/registry.ts';
import { type Machine, NAME } from '../../../machines/settings.ts';
import { trustProblems } from '../setup/adopt.ts';
import {
  hasOwnCertificate,
  hasPatroni3,
  type Member,
  patroniVersion,
  type Survey,
} from './survey.ts';

const ONLY_DAEMON = 'or replace only the daemon (docs/guide/migrating-from-patroni.md)';

export function* clusterObstacles(survey: Survey): Generator<string> {
  const { members, dynamic, config, tree } = survey;
  const ctl = survey.former.product === 'Patroni' ? 'patronictl' : 'tenurectl';
  if (asksForStandbyCluster(dynamic.standby_cluster))
    yield `this is a standby cluster, in which no role can be created; promote it, ${ONLY_DAEMON}`;
  else if (!members.some(({ role }) => role === 'leader'))
    yield 'the cluster has no leader; wait for the failover';
  if (parseBoolean(dynamic.pause)) yield `the cluster is paused; run ${ctl} resume`;
  if (survey.switchoverScheduled)
    yield `a switchover is scheduled; wait for it, or run ${ctl} flush ${config.scope} switchover`;
  for (const store of ['raft', 'kubernetes'].filter((key) => tree[key] !== undefined))
    yield `the store ${store} would leave no way back; move Patroni to etcd3 first`;
  if (members.length > MAX_MACHINES)
    yield `a cluster has at most ${MAX_MACHINES} machines; remove members, ${ONLY_DAEMON}`;
  for (const name of [config.scope, ...members.map((one) => one.name)])
    if (!NAME.test(name))
      yield `the name ${JSON.stringify(name)} must be up to 63 letters, digits and . - _; change it, ${ONLY_DAEMON}`;
  for (const member of members)
    for (const problem of memberObstacles(member, survey, ctl)) yield `${member.name} ${problem}`;
}

function* memberObstacles(
  member: Member,
  { members, config }: Survey,
  ctl: string,
): Generator<string> {
  const { name, status, address, host, port, role, tags } = member;
  const first = members.find((one) => one.address === address);
  if (address === null) yield `has the host name ${host}, which does not resolve; correct it`;
  else if (first !== member)
    yield `shares its machine with ${first?.name}; move one of them, ${ONLY_DAEMON}`;
  if (port !== config.postgresql.listen.port)
    yield `has PostgreSQL on port ${port}, and this machine on ${config.postgresql.listen.port}; use one port, ${ONLY_DAEMON}`;
  if (member.scheduled_restart !== undefined)
    yield `has a restart scheduled; wait for it, or run ${ctl} flush ${config.scope} restart`;
  if (typeof status === 'string') {
    yield `does not answer at ${member.api_url} (${status}); start its daemon, or check the firewall`;
    return;
  }
  const version = patroniVersion(member);
  if (version !== null && !/^[34]\./.test(version))
    yield `runs Patroni ${version}; install Patroni 3 or 4`;
  // Before 3.0.4, only the upstream shows that a member streams.
  const isReceiver = members.some(
    (one) =>
      typeof one.status !== 'string' &&
      one.status.replication.some((to) => to.application_name === name),
  );
  if (status.state !== 'running') yield `is in the state "${status.state}"; start its PostgreSQL`;
  else if (
    !role.endsWith('leader') &&
    member.state !== 'streaming' &&
    !isReceiver &&
    !tags.nostream
  )
    yield `does not stream; repair it, or run ${ctl} reinit ${config.scope} ${name}`;
}

export function* machineObstacles(survey: Survey, machine: Machine): Generator<string> {
  const { server, config, tree, former } = survey;
  const { listen, config_dir: folder, authentication } = config.postgresql;
  if (server.version < OLDEST_VERSION || server.version > NEWEST_VERSION)
    yield `PostgreSQL ${server.version} is not among the versions ${OLDEST_VERSION} to ${NEWEST_VERSION}; upgrade it or Tenure`;
  if (!isAbsolute(String(valueAt(tree, ['postgresql', 'data_dir']))))
    yield 'postgresql.data_dir is a relative path; write the absolute one';
  const mayMatch = (host: string): boolean =>
    host === machine.address || isWildcard(host) || (isIP(host) === 0 && host !== 'localhost');
  if (machine.address.startsWith('127.') || !listen.hosts.some(mayMatch))
    yield `the other machines cannot reach PostgreSQL at ${machine.address}; name its address with --address`;
  if (server.socketProblem !== null)
    yield `${authentication.superuser.username} cannot log in through the Unix socket (${server.socketProblem}); allow that in pg_hba.conf`;
  if (
    server.settings.hba_file !== join(folder, 'pg_hba.conf') &&
    !server.settings.hba_file?.includes('tenure-hba')
  )
    yield `hba_file is ${server.settings.hba_file}, to which Tenure cannot add its rules; remove that setting, and put the rules into postgresql.pg_hba`;
  yield* trustProblems(survey.rules.hba.map((rule) => rule.trim().replace(/\s+/g, ' ')));
  yield* certificateObstacles(survey, machine);
  yield* new Set(routingObstacles(survey, machine));
  if (parseBoolean(valueAt(tree, ['consul', 'register_service'])))
    yield "Patroni's service in Consul would disappear; register one that checks /primary of the REST API, and turn off consul.register_service";
  for (const path of hasPatroni3(survey) ? survey.masterCallbacks : [])
    yield `the callback ${path} expects the role master, and Tenure passes primary; make it accept both`;
  const variables = Object.keys(former.environment).filter((name) =>
    /^(TENURE|PATRONI)_(ETCD3|RESTAPI|CTL|REPLICATION|REWIND|NAMESPACE)/.test(name),
  );
  if (former.unit === 'tenure@main.service' && variables.length > 0)
    yield `the variables ${variables.join(', ')} of tenure@main would override the new main.yml; move their values into the file`;
}

function* routingObstacles(
  { storeReaders, config }: Survey,
  { cluster, ports }: Machine,
): Generator<string> {
  const { port } = config.restapi.connect_address;
  for (const { program, apiUrlIn, unread } of storeReaders) {
    const unknown = unread === undefined ? '' : ` (${unread})`;
    if (!cluster.former?.shared_keys)
      yield `${program} may route clients by keys that disappear from the former store${unknown}; keep that store with --etcd, or ${
        program === 'vip-manager'
          ? 'give vip-manager the dcs-type patroni'
          : `route by /primary of the REST API and stop ${program}`
      }`;
    else if (program === 'confd' && unread !== undefined)
      yield `confd may take the port for its checks from api_url${unknown}; let postgres read its templates, or stop confd`;
    else
      for (const path of apiUrlIn)
        yield `confd's template ${path} uses api_url, which will name port ${ports.rest}, with TLS and Tenure's certificate; write the check port ${port} into the template, and restart confd`;
  }
}

function* certificateObstacles({ server }: Survey, { cluster }: Machine): Generator<string> {
  const own = hasOwnCertificate(server);
  if (own !== (cluster.former?.own_certificate !== undefined))
    yield `PostgreSQL has a certificate of your own on ${own ? 'this machine, but not on the first' : 'the first machine, but not on this one'}; configure TLS alike on all members`;
  for (const name of own
    ? []
    : server.altered.filter((one) => /^ssl(_(cert|key)_file)?$/.test(one)))
    yield `ALTER SYSTEM would override the cluster's certificate; run ALTER SYSTEM RESET ${name}`;
}
