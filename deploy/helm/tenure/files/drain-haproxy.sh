# New connections arrive until every node has removed this pod from the Services.
sleep 5
# Wait while a session is established (state 01) on port 5000 or 5001 (1388, 1389).
# HAProxy's soft stop would close the port that PgBouncer still needs.
while grep -qE ':138[89] [0-9A-F:]+ 01 ' /proc/net/tcp; do sleep 1; done
