/** The lines of haproxy.cfg that work with deploy/haproxy/tenure.lua. A new file and a migrated one share them. */

export const HOLD_MS = 5000;
/** Set in a process whose HAProxy has no Lua. */
export const PLAIN_VARIABLE = 'proc.plain_rules';

export const scriptRules = (script: string): string => `\
    .if version_atleast(2.8)
        # Otherwise a stall of the machine can end the script's task.
        tune.lua.burst-timeout 0
    .endif
    .if version_atleast(3.1)
        tune.lua.bool-sample-conversion normal
    .endif
    lua-load ${script}`;

export const TIMELINE_MESSAGE = 'primary (timeline %[res.hdr(tenure-timeline)])';
/** The primary's check also brings the cluster's settings for reads, so a change of them needs no reload. */
export const LEADER_MESSAGE = `${TIMELINE_MESSAGE} %[res.hdr(tenure-reads)]`;

export const TIMELINE_RULE = `\
    # The script reads this message. res.hdr needs mode http.
    http-check expect status 200 on-success "${LEADER_MESSAGE}"
    mode http`;

/** @param retry the address of the frontend `retry` */
export const primaryRules = (retry: string, holdMs = HOLD_MS): string => `\
    # Hold a new connection until there is a primary, for at most this many ms. inspect-delay must be longer.
    tcp-request inspect-delay ${Math.ceil(holdMs / 1000) + 1}s
    tcp-request content lua.wait_for_primary ${holdMs}
    tcp-request content reject unless { var(txn.primary) -m found }
    use-server %[var(txn.primary)] if TRUE

    # If the primary does not accept a connection, _retry leads it back to the hold.
    option redispatch 1
    balance roundrobin
    # A connection that has been held or retried stays with its server, so that it cannot loop.
    force-persist if { var(txn.held) -m found } || { fe_name -m str retry }
    # It tries for 4 s, because the released connections can overflow PostgreSQL's listen queue.
    retries 20
    server _retry ${retry} no-check weight 1 send-proxy
    # The script gives the primary a weight.
    default-server weight 0`;

export const READ_RULES = `\
    # These rules take effect with tenure.spread_reads or tenure.reads_on_primary (tenurectl edit-config).
    tcp-request inspect-delay 5s
    tcp-request content lua.forward_cancel if { lua.reads_by_address -m int 0 } { req.payload(4,4) -m bin 04d2162e } { req.len ge 16 }
    tcp-request content lua.route_read
    use_backend primary if { var(txn.on_primary) -m found }
    use-server %[var(txn.replica)] if { var(txn.replica) -m found }`;

export const LOG_RULE = `\
    # This rule takes effect with tenure.log_connections.
    tcp-response content lua.log_connection`;

export const retrySection = (retry: string): string => `\
frontend retry
    bind ${retry} accept-proxy
    default_backend primary`;

/** HAProxy chooses when it loads the file, so the file stays valid when its program is replaced. */
export function ifLua(rules: string, otherwise: string | undefined): string {
  if (otherwise === undefined) return rules;
  return `.if feature(LUA)\n${rules}\n${otherwise && `.else\n${otherwise}\n`}.endif`;
}
