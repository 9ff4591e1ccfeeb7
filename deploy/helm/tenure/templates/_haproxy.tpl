{{/* Takes the root context and the rest of a server line, in which NAME stands for the member. */}}
{{- define "tenure.servers" }}
{{- $root := first . }}
{{- range until (int $root.Values.replicas) }}
{{- $name := printf "%s-postgres-%d" $root.Release.Name . }}
    server {{ $name }} {{ $name }}.{{ include "tenure.domain" $root }}:{{ last $ | replace "NAME" $name }}
{{- end }}
{{- end }}

{{/* deploy/haproxy/haproxy.cfg explains the settings. */}}
{{- define "tenure.haproxy" -}}
global
    maxconn {{ mul 2 .Values.haproxy.maxConnections | add 20 }}
    log stdout format raw local0 notice

resolvers cluster
    parse-resolv-conf
    # The addresses are those of Services, so they stay valid while DNS is down.
    hold nx 24d
    hold other 24d
    hold refused 24d
    hold timeout 24d

defaults
    default-server resolvers cluster resolve-prefer ipv4 init-addr none
    mode tcp
    log global
    maxconn {{ int .Values.haproxy.maxConnections }}
    retries 0
    timeout connect 200ms
    timeout client {{ .Values.haproxy.idleTimeout | default "24d" }}
    timeout server {{ .Values.haproxy.idleTimeout | default "24d" }}
    timeout client-fin 30s
    option clitcpka
    clitcpka-idle 30s
    clitcpka-intvl 10s
    clitcpka-cnt 3
    option srvtcpka
    srvtcpka-idle 30s
    srvtcpka-intvl 10s
    srvtcpka-cnt 3
    timeout check 1s
    default-server inter 200ms fastinter 5ms downinter 100ms fall 3 rise 1 on-marked-down shutdown-sessions

backend leader
    option httpchk OPTIONS /primary?watch
    http-check send-state
    http-check expect status 200
    http-check set-var(check.timeline) res.hdr_val(tenure-timeline)
    http-check set-var(proc.timeline,iflt) var(check.timeline)
    http-check set-var(check.outdated) var(proc.timeline),sub(check.timeline),bool,mul(check.timeline)
    http-check expect on-error "replaced by a primary on a later timeline" ! hdr name tenure-timeline value-lf %[var(check.outdated,0)]
    http-check set-var(proc.primary) srv_name
    default-server downinter 50ms
    {{- include "tenure.servers" (list . `8008 check`) }}

listen primary
    bind *:5000
    tcp-request inspect-delay 1s
    tcp-request content reject if { nbsrv(leader) eq 0 }
    tcp-request content reject if !{ var(proc.primary) -m found } WAIT_END
    use-server %[var(proc.primary)] if TRUE
    force-persist if TRUE
    default-server agent-addr 127.0.0.1 agent-port 7001 agent-inter 100ms
    {{- include "tenure.servers" (list . `5432 agent-check agent-send "GET /NAME HTTP/1.0\n\n"`) }}

listen replicas
    bind *:5001
    balance roundrobin
    option httpchk OPTIONS /replica?drain
    http-check disable-on-404
    http-check expect status 200
    {{- include "tenure.servers" (list . `5432 check port 8008`) }}

frontend agent
    bind 127.0.0.1:7001
    mode http
    no log
    timeout client 10s
    http-request set-var(proc.timeline) int(0) if { nbsrv(leader) eq 0 }
    http-request return status 503 if { path,field(2,/),strcmp(proc.primary) -m bool }
    http-request return status 200
    http-after-response set-status 200 reason "up" if { status 200 }
    http-after-response set-status 503 reason "down #another node is the primary" if { status 503 }

listen stats
    bind *:7000
    mode http
    timeout client 10s
    stats enable
    stats uri /
    monitor-uri /ready
    monitor fail if !{ var(proc.primary) -m found } !{ var(proc.member) -m found }

# For the readiness probe. A standby cluster has no primary, and reads do not need one.
backend members
    option httpchk OPTIONS /health
    http-check expect status 200
    http-check set-var(proc.member) srv_name
    default-server inter 2s downinter 1s
    {{- include "tenure.servers" (list . `8008 check`) }}
{{ end }}
