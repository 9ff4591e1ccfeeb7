/** The migrations of haproxy.cfg, which keep the operator's lines. Pure. */

import { plainRules, withLoginQueue } from '../haproxy/config.ts';
import {
  HOLD_MS,
  ifLua,
  LEADER_MESSAGE,
  LOG_RULE,
  primaryRules,
  READ_RULES,
  retrySection,
  scriptRules,
  TIMELINE_MESSAGE,
  TIMELINE_RULE,
} from '../haproxy/primary-rules.ts';
import {
  addAfterHeading,
  ConflictingEdit,
  editSections,
  forbid,
  headingOf,
  readSection,
  removeSettings,
  replaceSetting,
  sectionsOf,
  settingsOf,
  timeoutMs,
} from '../haproxy/sections.ts';
import {
  LEADER_COMMENT,
  LONG_REPLICA_CHECK,
  longCheck,
  MAXCONN_COMMENT,
  REPLICA_BALANCE,
  SERVER_PROBES,
  SLOT_USER_TIMEOUT,
  SPREAD_RULE,
  VERSION_RULE,
} from '../haproxy/template.ts';
import type { Machine } from '../settings.ts';

interface Migration {
  readonly number: number;
  readonly change: (text: string, machine: Machine) => string;
}

/** The last number is RULES_VERSION. */
const MIGRATIONS: readonly Migration[] = [
  { number: 1, change: prepareForHolding },
  { number: 2, change: limitLostSessions },
  { number: 3, change: replaceAgentByScript },
  { number: 4, change: routeReads },
  { number: 5, change: logConnections },
  { number: 6, change: queueLogins },
  { number: 7, change: certifyChecks },
];

const VERSION = /(?<=^[ \t]*set-var proc\.rules int\()\d+/m;

/** The migrations that a file lacks. Only from the second one on does the file hold a number. */
export function dueRules(text: string): Migration[] {
  const last = Number(VERSION.exec(text)?.[0] ?? (text.includes('server _hold ') ? 1 : 0));
  return MIGRATIONS.filter(({ number }) => number > last);
}

/** @throws ConflictingEdit the operator's edits conflict with the new rules */
export function withPresentRules(machine: Machine, text: string): string {
  let result = text;
  for (const { number, change } of dueRules(text))
    result = change(result, machine).replace(VERSION, String(number));
  return result;
}

/** The edit that prevents the update, or null. */
export function conflictIn(machine: Machine, text: string): string | null {
  try {
    withPresentRules(machine, text);
    return null;
  } catch (error) {
    if (error instanceof ConflictingEdit) return error.message;
    throw error;
  }
}

/** What migration 1 adds to the global maxconn, for HAProxy's connections to itself. */
const OWN_CONNECTIONS = 280;

/** Migration 1: the checks get the parameter `hold`. */
function prepareForHolding(text: string): string {
  // Migration 3 would take these lines for those of this one.
  forbid(readSection(text, 'listen primary'), /^(retries|timeout check) /);
  // A check with the operator's timeout is not delayed.
  const mayDelay = (section: string): boolean =>
    timeoutMs('check', readSection(text, 'defaults')) === 1000 &&
    timeoutMs('check', section) === undefined;
  const leaderCheck = 'option httpchk OPTIONS /primary?watch';
  const replicaCheck = 'option httpchk OPTIONS /replica?drain';
  const replicas = readSection(text, 'listen replicas');
  const delaysReplicas = settingsOf(replicas).includes(replicaCheck) && mayDelay(replicas);
  return editSections(text, {
    global: (section) =>
      addAfterHeading(section, `    ${SPREAD_RULE}`).replace(/(?<=^\s*maxconn\s+)\d+/m, (limit) =>
        String(Number(limit) + OWN_CONNECTIONS),
      ),
    'backend leader': (section) =>
      replaceSetting(
        section,
        leaderCheck,
        mayDelay(section) ? longCheck('/primary?watch') : `    ${leaderCheck}&hold=0`,
      ),
    ...(delaysReplicas && {
      'listen replicas': (section) => replaceSetting(section, replicaCheck, LONG_REPLICA_CHECK),
    }),
  });
}

/** Migration 2: tcp-ut, and cancel requests on replicas. It replaces only lines that are as `init` wrote them. */
function limitLostSessions(text: string): string {
  return editSections(text, {
    global: (section) => addAfterHeading(section, VERSION_RULE),
    defaults: (section) =>
      section
        .replace(/srvtcpka-idle 30s$/m, SERVER_PROBES.idle)
        .replace(/srvtcpka-intvl 10s$/m, SERVER_PROBES.interval),
    ...(readSection(text, 'listen replicas') !== '' && {
      'listen replicas': (section) =>
        section.replace(/^[ \t]*balance roundrobin$/m, REPLICA_BALANCE),
    }),
  }).replace(
    /^ *server m\d+ \S+ (?=agent-check |check port )/gm,
    (start) => `${start}${SLOT_USER_TIMEOUT} `,
  );
}

/** Before migration 3, the rules chose the primary by agent checks, with these sections and settings. */
const AGENT = {
  sections: /^backend agent-(wait|wait-standby|answer)$/,
  leader: [
    /^http-check set-var\((proc\.(slots|timeline|primary|passed)|check\.(timeline|outdated))\b/,
    /^http-check expect .*check\.outdated/,
    /^server _(short|long) /,
    /^default-server (on-marked-up \S+|socks4 .* on-error mark-down)$/,
    /^(mode http|no option srvtcpka|force-persist if TRUE|use-server %\[var\(sess\.server\)\] if TRUE)$/,
  ],
  primary: [
    /^acl (has_leader|is_current|no_route|from_agent) /,
    / if !?from_agent$/,
    / if has_leader is_current !no_route$/,
    /^tcp-request content reject if (\{ nbsrv\(leader\) eq 0 \}|.*var\(proc\.(routed|primary)\).* WAIT_END)$/,
    /^tcp-request content set-var\(sess\.delayed\) /,
    /^(use-server (_hold|%\[var\(proc\.primary\)\])|force-persist) if TRUE$/,
    /^server _(held|hold) /,
    /^default-server( on-marked-up shutdown-backup-sessions)?$/,
    /^(retries \d+|option redispatch 1|balance roundrobin|timeout check \S+)$/,
  ],
  serverOptions: / agent-(addr|port|inter) \S+| agent-check agent-send "[^"]*"/g,
  names:
    /\bproc\.(primary|routed|passed|timeline)\b|\b(has_leader|is_current|no_route|from_agent|_hold)\b/,
};

/** Migration 3: the Lua script. The frontend `retry` takes the agent's address. */
function replaceAgentByScript(text: string, machine: Machine): string {
  const [defaults, primary] = [readSection(text, 'defaults'), readSection(text, 'listen primary')];
  const [, host, port] = /agent-addr (\S+) agent-port (\d+)/.exec(primary) ?? [];
  if (host === undefined) throw new ConflictingEdit('it lacks the agent of "listen primary"');
  const retry = `${host}:${port}`;
  // The server _retry would inherit these.
  forbid(defaults, /^default-server .*\b(send-proxy|maxconn|ssl(?<!check-ssl))\b/);
  // The hold lasted for all retries.
  const retries = /^\s*retries\s+(\d+)/m.exec(primary)?.[1];
  const connectMs = timeoutMs('connect', defaults + primary);
  const holdMs = retries && connectMs ? Number(retries) * connectMs : HOLD_MS;
  const plain = plainRules(machine);
  const script = ifLua(scriptRules(machine.layout.haproxyScript), plain.global);
  const edited = editSections(text, {
    global: (section) =>
      `${section.replace(/# More than .* the agent checks\./, MAXCONN_COMMENT).trimEnd()}\n${script}\n\n`,
    'backend leader': withTimelineRule,
    'listen primary': (section) =>
      withPrimaryRules(section, ifLua(primaryRules(retry, holdMs), plain.primary)),
    'frontend agent': () => `${retrySection(retry)}\n\n`,
  });
  const sections = sectionsOf(edited).filter((one) => !AGENT.sections.test(headingOf(one)));
  // The operator's own rules may depend on the agent.
  for (const section of sections) {
    forbid(section, AGENT.names);
    forbid(section, new RegExp(`\\bagent-port ${port}\\b`));
  }
  return sections.join('');
}

function withTimelineRule(section: string): string {
  const rest = removeSettings(section, AGENT.leader);
  // HAProxy reports the message of the check's last rule only.
  forbid(rest, /^http-check (set-var|expect (?!status 200$))/);
  return replaceSetting(rest, 'http-check expect status 200', TIMELINE_RULE).replace(
    /^# Asks the daemons .*\n# connects through .*/m,
    LEADER_COMMENT,
  );
}

/** Puts the rules where the earlier ones began, so that the operator's keep their order. */
function withPrimaryRules(section: string, rules: string): string {
  const rest = removeSettings(section.replace(AGENT.serverOptions, ''), AGENT.primary);
  forbid(rest, /^(balance|use-server|server(?! m\d+ )) /);
  const start = 'tcp-request inspect-delay';
  const delay = settingsOf(rest).findLast((setting) => setting.startsWith(start)) ?? `${start} 1s`;
  const result = replaceSetting(rest, delay, rules);
  // An accepted connection would skip the hold.
  forbid(result.slice(0, result.indexOf(rules)), /^tcp-request content accept\b/);
  return result;
}

/** Migration 4: the rules for reads, which change nothing until the cluster's settings ask for it. */
function routeReads(text: string, machine: Machine): string {
  const replicas = readSection(text, 'listen replicas');
  if (replicas === '') return text;
  // An accepted connection would skip the rules, and the operator's copy of the script lacks them.
  forbid(replicas, /^tcp-request content accept\b/);
  forbidOwnScript(text, machine);
  const servers = /^[ \t]*# BEGIN replicas\b/m;
  if (!servers.test(replicas)) throw new ConflictingEdit('it lacks the line "# BEGIN replicas"');
  return editSections(text, {
    'backend leader': (section) => section.replace(`"${TIMELINE_MESSAGE}"`, `"${LEADER_MESSAGE}"`),
    // After the operator's rules, which may reject a client.
    'listen replicas': (section) =>
      section.replace(servers, (line) => `${ifLua(READ_RULES, '')}\n${line}`),
  });
}

function forbidOwnScript(text: string, { layout }: Machine): void {
  if (!text.includes(`lua-load ${layout.haproxyScript}`))
    forbid(readSection(text, 'global'), /^lua-load /);
}

/** Migration 5: the rule for the log, which also changes nothing until the cluster's settings ask for it. */
function logConnections(text: string, machine: Machine): string {
  // The operator's copy of the script lacks the action.
  forbidOwnScript(text, machine);
  const withRule = (section: string): string =>
    section.replace(/^[ \t]*# BEGIN /m, (line) => `${ifLua(LOG_RULE, '')}\n${line}`);
  return editSections(text, {
    'listen primary': withRule,
    ...(readSection(text, 'listen replicas') !== '' && { 'listen replicas': withRule }),
  });
}

/** Migration 6: the queue for PgBouncer's logins, which tenure-machine uses once HAProxy has loaded it. */
function queueLogins(text: string, machine: Machine): string {
  // The operator's copy of the script lacks the action.
  forbidOwnScript(text, machine);
  // The queue names that section, so a file without it gets no queue.
  return readSection(text, 'listen replicas') === '' ? text : withLoginQueue(text, machine);
}

/** Migration 7: the checks of 0.2.0 get a client certificate, without which HAProxy takes a new CA only by a reload. */
function certifyChecks(text: string, { layout: { caCert, serverCert } }: Machine): string {
  const trust = new RegExp(`ca-file ${RegExp.escape(caCert)}(?!\\S)`);
  return text.replace(/^[ \t]*(?:default-)?server [^#\n]*/gm, (line) =>
    /\scrt\s/.test(line) ? line : line.replace(trust, (found) => `${found} crt ${serverCert}`),
  );
}
