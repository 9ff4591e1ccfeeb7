/** The report before an adoption, and the text after it. Pure. */

import type { Tree } from '../../../base/objects.ts';
import { sudo } from '../../../base/system-commands.ts';
import { apiUrl } from '../../../config/component-options.ts';
import { readDynamic } from '../../../config/dynamic.ts';
import { dynamicWarnings } from '../../../config/dynamic-validation.ts';
import { hostPort } from '../../../core/model/address.ts';
import { slotName } from '../../../core/model/names.ts';
import type { Former } from '../../../machines/adoption/files.ts';
import { STORES } from '../../../machines/adoption/former.ts';
import { httpsUrl } from '../../../machines/layout.ts';
import type { Machine } from '../../../machines/settings.ts';
import { failoverOffer, isAsynchronous, replicationOf } from '../../unused-features.ts';
import { packagedMethods } from './settings.ts';
import {
  callbacksOf,
  hasOwnCertificate,
  hasPatroni3,
  type Member,
  patroniVersion,
  type Survey,
} from './survey.ts';

export const COMMANDS = {
  continue: sudo('tenurectl adopt'),
  rollback: sudo('tenurectl adopt --rollback'),
  finish: sudo('tenurectl adopt --finish'),
};

/** A generous figure for the change of one daemon. */
const SECONDS_PER_MEMBER = 5;

export const nameOf = ({ product }: Pick<Former, 'product'>): string =>
  product === 'Patroni' ? product : 'the former Tenure';

const section = (title: string, lines: readonly (string | false)[]): string =>
  [title, ...lines.flatMap((line) => (line ? `  - ${line}` : []))].join('\n');

export function reportText(survey: Survey, machine: Machine): string {
  const { config, tree, members, server } = survey;
  const store = STORES.find((key) => tree[key] !== undefined);
  return [
    section(
      `Cluster ${config.scope}: PostgreSQL ${server.version}, ${formerReplication(survey)} replication, store ${store}`,
      members.map(memberLine),
    ),
    section('What stays', stays(survey, machine)),
    section('What changes for clients', forClients(survey, machine)),
    section('What changes for operators', forOperators(survey, machine)),
    section('How it goes', course(survey, machine)),
    `Files and programs were checked on ${config.name}. This command with --dry-run checks them on any other member.\n`,
  ].join('\n\n');
}

const WAITING_COMMITS =
  'Once the adoption is finished, each commit waits for one standby, unless you set synchronous_mode=off.';

/** Tenure applies its default mode already, and Patroni has none. */
function inForce(dynamic: Tree, product: string): Tree {
  return product === 'Tenure'
    ? { ...dynamic, synchronous_mode: dynamic.synchronous_mode ?? 'quorum' }
    : dynamic;
}

const formerReplication = ({ dynamic, former }: Survey): ReturnType<typeof replicationOf> =>
  replicationOf(inForce(dynamic, former.product));

const changesAtFinish = (survey: Survey): boolean =>
  formerReplication(survey) === 'asynchronous' && !isAsynchronous(survey.dynamic);

function memberLine(member: Member): string {
  const { name, host, port, role, state, tags, status } = member;
  const version = patroniVersion(member);
  const daemon = version === null ? 'Tenure' : `Patroni ${version}`;
  return [
    `${name} (${hostPort(host, port)}): ${role.replace('_', ' ')}`,
    state,
    typeof status === 'string' ? 'no answer' : daemon,
    ...Object.entries(tags).map(([tag, value]) => `${tag}=${value}`),
    ...(member.pending_restart ? ['restart pending'] : []),
  ].join(', ');
}

function stays(survey: Survey, { cluster }: Machine): (string | false)[] {
  const { config, server, members, rules } = survey;
  const callbacks = Object.keys(callbacksOf(survey));
  const slots = server.slots.filter(
    ({ name }) => !members.some((one) => slotName(one.name) === name),
  );
  return [
    `PostgreSQL keeps running, with its sessions, on port ${config.postgresql.listen.port} and in ${config.postgresql.data_dir}. No member is cloned.`,
    `Names, tags, parameters, roles and their passwords, and the ${rules.hba.length} rules of pg_hba.`,
    `Replication stays ${formerReplication(survey)}${changesAtFinish(survey) ? ` until ${COMMANDS.finish}` : ''}.`,
    `Health checks and monitoring at ${new URL(apiUrl(config)).origin}, and likewise on each member.`,
    slots.length > 0 &&
      `The slots ${slots.map(({ name, type }) => `${name} (${type})`).join(', ')}.`,
    callbacks.length > 0 && `The callbacks ${callbacks.join(', ')}.`,
    server.settings.archive_mode !== 'off' && 'The WAL archive, and your backup jobs.',
    hasOwnCertificate(server) &&
      `PostgreSQL's certificate ${server.settings.ssl_cert_file}, which you go on renewing.`,
    cluster.former?.shared_keys === true && "etcd, and the cluster's keys in it.",
  ];
}

function forClients(survey: Survey, { address, ports, cluster }: Machine): (string | false)[] {
  const { server, config } = survey;
  return [
    'Each member may miss one health check while its daemon is replaced.',
    changesAtFinish(survey) && WAITING_COMMITS,
    !cluster.former?.shared_keys &&
      formerReplication(survey) !== 'asynchronous' &&
      "The checks /sync and /quorum fail for longer: until the primary's daemon has been replaced too.",
    !hasOwnCertificate(server) &&
      (server.settings.ssl === 'on'
        ? "A certificate of the cluster's CA replaces Debian's self-signed one."
        : "PostgreSQL offers TLS, with a certificate of the cluster's CA. Clients that prefer TLS will use it."),
    `Each machine also leads to the primary on port ${ports.primary}, and to the replicas on ${ports.replicas}. They admit clients once you set tenure.client_networks.`,
    cluster.former?.shared_keys
      ? `A member's api_url becomes ${httpsUrl(address, ports.rest)} or its like. On other hosts, a template of confd that uses it must get the check port ${config.restapi.connect_address.port} instead.`
      : 'A program on another host that reads the former store, as confd does, no longer finds the members there.',
  ];
}

function forOperators(survey: Survey, { address, ports, cluster }: Machine): (string | false)[] {
  const { roles, own_etcd: ownEtcd } = cluster;
  const opened = [
    ports.machine,
    ports.rest,
    ...(ownEtcd ? [ports.etcdClient, ports.etcdPeer] : []),
  ];
  return [
    `Changes need tenurectl, or a login at ${httpsUrl(address, ports.rest)}. The former address refuses them, and needs a login for /config. patronictl no longer reaches the members.`,
    `The machines must reach each other on the ports ${opened.join(', ')}${ownEtcd ? "; the last two are Tenure's own etcd" : ''}.`,
    `The roles ${roles.replication} and ${roles.rewind} are added, with their rules. pg_hba is then changed with tenurectl edit-config.`,
    ...packagedMethods(survey).map((name) => `pg_basebackup replaces the replica method ${name}.`),
    hasPatroni3(survey) &&
      'The role master is called primary in callbacks and REST bodies, and its metric is patroni_primary.',
    `tenure@main gets the variables and groups of ${survey.former.unit}, and its commands for the watchdog, but no other additions.`,
    ...[...survey.warnings, ...dynamicWarnings({}, survey.dynamic)].map(
      (line) => `Configuration: ${line}`,
    ),
  ];
}

function course({ former, members, dynamic }: Survey, { cluster }: Machine): (string | false)[] {
  const loopWait = (readDynamic(dynamic).values.loop_wait ?? 10_000) / 1000;
  return [
    `Until the last member has joined, ${nameOf(former)} manages the cluster, with automatic failover.`,
    cluster.own_etcd &&
      members.length === 2 &&
      'A third machine must join with --witness, so that etcd survives the loss of one.',
    `The last member's join pauses ${nameOf(former)} and replaces the daemons, the primary's last. Automatic failover is off meanwhile, for about ${loopWait + members.length * SECONDS_PER_MEMBER} s.`,
    `Until ${COMMANDS.finish}, the way back is ${COMMANDS.rollback} on each machine.`,
  ];
}

export function gainText(dynamic: Tree, product: string): string {
  return `${failoverOffer(inForce(dynamic, product))}

${sudo('tenurectl doctor')} names what else you can turn on.
To go back, run on each machine:  ${COMMANDS.rollback}
To stay, run on one machine:      ${COMMANDS.finish}`;
}
