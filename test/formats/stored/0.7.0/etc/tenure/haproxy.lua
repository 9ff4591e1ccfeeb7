-- Written by tenure-machine. To change it, name a copy in lua-load in haproxy.cfg.
-- Routes HAProxy's clients to the primary and the replicas of a Tenure cluster. haproxy.cfg loads this script.
--
-- A task reads the health checks of the backend "leader", chooses the primary, and closes the sessions
-- of a replaced one. The action "wait_for_primary" holds each new connection until there is a primary.
-- The action "route_read" spreads the reads, or sends them to the primary, if the cluster's settings say so.
-- The action "log_connection" names a client and the address that PostgreSQL sees, if they say so.
-- Another task thins out the checks of a daemon that has too little processor time to answer them.
-- The script never changes a server's administrative state, so "drain" and "maint" stay.

-- HAProxy 2.6 cannot call Lua when a check ends, so the task and the held connections poll.
local TASK_POLL_MS = 25
local HELD_POLL_MS = 10
-- While one server is up, only every so many polls check that it is still the primary, because that is costly.
local STEADY_POLLS = 8
-- Further held connections poll slowly, so that they do not all log in at once and exceed max_connections.
local MOST_FAST_POLLERS = 50
local SLOW_POLL_MS = 1000
-- A little more than "timeout connect": after this time, a client has connected or is being retried.
local CONNECT_MS = 220
-- A daemon may still pass its check for this long after its PostgreSQL has crashed.
local CRASH_NOTICE_MS = 200
-- A recreated cluster starts on a lower timeline, so the highest is forgotten after this time without a primary.
local FORGET_TIMELINE_MS = 3000
-- Reading every server is costly, so the list of usable replicas is kept for this long.
local REPLICAS_MS = 100
-- After a start, reads wait this long for the first checks. It must be shorter than inspect-delay.
local FIRST_CHECKS_MS = 3000
-- How long a client waits for the servers to take its cancel request. It must be shorter than inspect-delay.
local CANCEL_MS = 3000
-- How often the checks are searched for a starved daemon, and how often while there is one.
local STARVED_SEARCH_MS = 2000
local STARVED_POLL_MS = 600
-- A starved daemon is checked during one of so many polls, which is time enough for one check to begin.
local STARVED_POLLS = 12
-- Bytes. From protocol 3.2 on, a key has up to 256.
local LONGEST_CANCEL = 268
-- Further copies of cancel requests are dropped while this many are on their way.
local MOST_CANCELS = 2000

local leader = nil -- The backend. From HAProxy 2.8 on, each lookup in core.backends builds a new object.
local primary = nil -- The name of the last primary. It keeps its sessions until another node replaces it.
local usable = false -- The primary passes its check, and gets new connections.
local changed_at = 0 -- When `primary` or `usable` last changed
local highest_timeline = 0
local polls = 0
local unreachable_at = 0 -- When a client could not connect to the primary
local routed_at = 0 -- When a client was last sent to the primary
local close_at = {} -- For each replaced primary, when to close its sessions
local fast_pollers = {} -- The deadlines of the held connections that poll fast, earliest first
-- The cluster's settings, as the last primary reported them
local spread_reads, reads_on_primary, log_connections = false, false, false

local function now()
  local time = core.now()
  return time.sec * 1000 + time.usec // 1000
end

-- A node is a server in two backends, under the same name.
local function daemon(name) return leader.servers[name] end
local function postgres(name) return core.backends.primary.servers[name] end
-- For the log, because a name such as m1 does not identify a machine.
local function address(name) return ", at " .. tostring(postgres(name):get_addr()) end

local function hold_clients(why)
  usable, changed_at = false, now()
  core.Warning("holding new connections: " .. primary .. " " .. why .. address(primary))
end

-- Choosing the primary

-- Returns the timeline of a node that has just passed its check, 0 if it reports none, or else nil.
-- The status alone proves nothing: a server is up without a check after a start and after maintenance.
local function reported_timeline(server)
  local stats = server:get_stats()
  local timeline = stats.status == "UP" and (stats.last_chk or ""):match("^primary %(timeline (.*)%)")
  return timeline and (tonumber(timeline) or 0) or nil
end

-- Returns the node that should get the new connections from now on, and its timeline, or nil for no change.
-- A primary that was cut off and replaced passes its check until its lease ends, but on a lower timeline.
local function find_primary()
  local best, best_timeline = nil, -1
  for name, server in pairs(leader.servers) do
    local in_use = usable and name == primary
    local timeline = not in_use and reported_timeline(server)
    if timeline and timeline > best_timeline and (timeline >= highest_timeline or timeline == 0) then
      best, best_timeline = name, timeline
    end
  end
  return best, best_timeline
end

local function replace_primary(name)
  local former = primary
  -- Only the primary has a weight, so HAProxy retries a connection on no other node.
  postgres(name):set_weight("1")
  for other, server in pairs(core.backends.primary.servers) do
    if other ~= name and other ~= "_retry" then server:set_weight("0") end
  end
  primary, close_at[name] = name, nil
  if not former then return end
  -- The checks of a frozen node take seconds to fail. It must pass a new one to be chosen again.
  daemon(former):check_force_down()
  -- Closing its sessions earlier would also close a client that is still connecting, instead of retrying it.
  close_at[former] = routed_at + CONNECT_MS
end

local function follow_settings(stats)
  local names = (stats.last_chk or ""):match("^primary %(timeline .*%)(.*)")
  if not names then return end
  spread_reads, reads_on_primary = names:find("spread_reads") ~= nil, names:find("reads_on_primary") ~= nil
  log_connections = names:find("log_connections") ~= nil
end

local function follow_checks()
  leader = leader or core.backends.leader
  if now() < unreachable_at + CRASH_NOTICE_MS then daemon(primary):check_force_down() end
  -- HAProxy 2.6 lacks get_srv_act.
  local servers_up = leader.get_srv_act and leader:get_srv_act() or leader:get_stats().act
  polls = polls + 1
  if usable and servers_up == 1 and polls % STEADY_POLLS ~= 0 then return end
  if usable then
    local stats = daemon(primary):get_stats()
    if stats.status:match("^UP") then follow_settings(stats) else hold_clients("fails its check") end
  end
  if not usable and now() > changed_at + FORGET_TIMELINE_MS then highest_timeline = 0 end

  -- Reading every server is costly, and needless while no other one is up.
  if servers_up <= (usable and 1 or 0) then return end
  local name, timeline = find_primary()
  if not name then return end
  if name ~= primary then replace_primary(name) end
  highest_timeline = math.max(highest_timeline, timeline)
  unreachable_at, fast_pollers = 0, {}
  follow_settings(daemon(name):get_stats())
  usable, changed_at = true, now()
  core.Warning(name .. " is the primary" .. address(name))
end

local function close_replaced_sessions()
  for name, time in pairs(close_at) do
    if now() >= time then
      close_at[name] = nil
      postgres(name):shut_sess()
    end
  end
end

core.register_task(function()
  while true do
    -- HAProxy does not restart a task after an error.
    local ok, problem = pcall(function()
      follow_checks()
      close_replaced_sessions()
    end)
    if not ok then core.Alert(problem) end
    core.msleep(ok and TASK_POLL_MS or SLOW_POLL_MS)
  end
end)

-- Sparing a starved daemon
--
-- HAProxy gives up a TLS handshake after a second, and begins the next at once. A starved daemon accepts fewer
-- connections than all proxies open in this way, so its listen queue fills, and no member or check gets an answer.
-- Its checks are therefore paused most of the time. That happens only where the server is already down. The checks
-- for the primary are never paused on the present primary, nor while a new one is needed.

local starved = {} -- The daemons that were starved at the last look
local spared = {} -- For each starved daemon, the servers whose checks are paused
local starved_polls = 0

-- The machine has accepted the connection, but the daemon has not finished the handshake.
local function is_starved(stats)
  return stats.status == "DOWN" and (stats.check_status or ""):find("L6TOUT") ~= nil
end

local function spare_starved_daemons()
  -- HAProxy shows the last result only of a check that is enabled.
  for _, servers in pairs(spared) do
    for _, server in ipairs(servers) do server:check_enable() end
  end
  spared, starved_polls = {}, starved_polls + 1
  for name, server in pairs(leader and leader.servers or {}) do
    local was_starved = starved[name]
    starved[name] = is_starved(server:get_stats())
    -- A single late handshake is no reason for a pause.
    if was_starved and starved[name] then spared[name] = {} end
  end
  if next(spared) == nil or starved_polls % STARVED_POLLS == 0 then return end

  local primary_is_well = usable and daemon(primary):get_stats().status == "UP"
  for name, servers in pairs(spared) do
    local replica = core.backends.replicas and core.backends.replicas.servers[name]
    if replica and is_starved(replica:get_stats()) then table.insert(servers, replica) end
    if primary_is_well then table.insert(servers, daemon(name)) end
    for _, server in ipairs(servers) do server:check_disable() end
  end
end

core.register_task(function()
  while true do
    local ok, problem = pcall(spare_starved_daemons)
    if not ok then core.Alert(problem) end
    core.msleep(next(spared) and STARVED_POLL_MS or STARVED_SEARCH_MS)
  end
end)

-- Holding connections

local function start_hold(txn, limit_ms)
  while fast_pollers[1] and fast_pollers[1] < now() do table.remove(fast_pollers, 1) end
  local hold = { deadline = now() + limit_ms, poll_ms = SLOW_POLL_MS }
  if #fast_pollers < MOST_FAST_POLLERS then
    table.insert(fast_pollers, hold.deadline)
    hold.poll_ms = HELD_POLL_MS
  end
  txn:set_priv(hold)
  txn:set_var("txn.held", true)
  return hold
end

-- Sets txn.primary to the primary's name, unless limit_ms pass without a primary or the client leaves.
-- HAProxy calls the function again after act.YIELD, and after a later rule has waited for the client's data.
core.register_action("wait_for_primary", { "tcp-req" }, function(txn, limit_ms)
  local hold = txn:get_priv()

  -- This client could not connect, so hold all clients until the primary passes a new check.
  -- Just after a change, it was the former primary that failed.
  if not hold and txn.f:fe_name() == "retry" and usable and now() > changed_at + CONNECT_MS then
    unreachable_at = now()
    daemon(primary):check_force_down()
    hold_clients("did not accept a connection")
  end

  -- nbsrv counts _retry, and the primary unless the operator has set it to drain or maint.
  if usable and txn.f:nbsrv("primary") > 1 then
    routed_at = now()
    txn:set_var("txn.primary", primary)
    return act.CONTINUE
  end

  txn:unset_var("txn.primary")
  hold = hold or start_hold(txn, tonumber(limit_ms))
  local left_ms = hold.deadline - now()
  if left_ms <= 0 or not txn.req:may_recv() then return act.CONTINUE end
  act.wake_time(math.min(hold.poll_ms, left_ms))
  return act.YIELD
end, 1)

-- Logging connections

-- Runs once the server has accepted the connection. PostgreSQL writes an address and its port in the same way.
core.register_action("log_connection", { "tcp-res" }, function(txn)
  if not log_connections then return end
  local f = txn.sf
  core.log(core.notice, string.format("client %s(%s) on port %s reaches %s from %s(%s)",
    f:src(), f:src_port(), f:dst_port(), f:bc_dst(), f:bc_src(), f:bc_src_port()))
end)

-- Routing reads

local started_at = nil
local replicas = { names = {}, read_at = 0 }
local turn = 0

core.register_init(function() started_at = now() end)

-- Returns the names of the servers that take new reads, and whether one is up only because it is still unchecked.
local function usable_replicas()
  if now() >= replicas.read_at + REPLICAS_MS or now() < replicas.read_at then
    local found, backups = { names = {}, read_at = now() }, {}
    for name, server in pairs(core.backends.replicas.servers) do
      local stats = server:get_stats()
      if (stats.status:match("^UP") or stats.status == "no check") and stats.weight > 0 then
        if (stats.check_status or ""):match("INI") then found.unchecked = true
        else table.insert(stats.bck == 1 and backups or found.names, name) end
      end
    end
    if #found.names == 0 then found.names = backups end
    table.sort(found.names)
    replicas = found
  end
  return replicas.names, replicas.unchecked
end

-- Sets txn.replica to a server's name, or sets txn.on_primary. With neither, the "balance" line decides.
core.register_action("route_read", { "tcp-req" }, function(txn)
  -- A later rule has waited for the client's data. A second turn would skip a replica.
  if txn:get_var("txn.replica") then return act.CONTINUE end
  local starting = now() < started_at + FIRST_CHECKS_MS
  if not (starting or spread_reads or reads_on_primary) then return act.CONTINUE end
  local names, unchecked = usable_replicas()
  -- An unchecked server may be the primary, or a member that takes no reads.
  if starting and unchecked and txn.req:may_recv() then
    act.wake_time(HELD_POLL_MS)
    return act.YIELD
  end
  if #names == 0 then
    if reads_on_primary then txn:set_var("txn.on_primary", true) end
  elseif spread_reads then
    turn = turn + 1
    txn:set_var("txn.replica", names[turn % #names + 1])
  end
  return act.CONTINUE
end)

-- Forwarding cancel requests

local unsent = {} -- Each entry has a task of its own, which HAProxy 2.6 cannot give an argument.
local sending = 0

-- 1: the client's address leads to the server of its sessions, and so does a cancel request.
core.register_fetches("reads_by_address", function() return (spread_reads or reads_on_primary) and 0 or 1 end)

local function send_cancel()
  local copy = table.remove(unsent)
  pcall(function()
    local socket = core.tcp()
    socket:settimeout(CANCEL_MS // 1000)
    -- PostgreSQL closes the connection once it has signalled the session.
    if socket:connect(copy.address) and socket:send(copy.cancel.request) then socket:receive(1) end
    socket:close()
  end)
  sending, copy.cancel.pending = sending - 1, copy.cancel.pending - 1
end

-- The tasks go on if the client leaves at once, and a lost server does not delay the others.
local function start_cancel(request)
  local cancel = { request = request, pending = 0, deadline = now() + CANCEL_MS }
  if #request > LONGEST_CANCEL or string.unpack(">I4", request) ~= #request then return cancel end
  for name, server in pairs(core.backends.replicas.servers) do
    local status = server:get_stats().status
    if sending < MOST_CANCELS and (name == primary or not (status:match("^DOWN") or status:match("^MAINT"))) then
      sending, cancel.pending = sending + 1, cancel.pending + 1
      table.insert(unsent, { address = server:get_addr(), cancel = cancel })
      core.register_task(send_cancel)
    end
  end
  return cancel
end

-- Sends a cancel request to every server that may have its session. The others do not know its key, and ignore it.
-- The client's connection closes afterwards, so that a late request cannot cancel its next statement.
core.register_action("forward_cancel", { "tcp-req" }, function(txn)
  local cancel = txn:get_priv() or start_cancel(txn.req:data())
  txn:set_priv(cancel)
  if cancel.pending == 0 or now() >= cancel.deadline or not txn.req:may_recv() then return txn:done() end
  act.wake_time(HELD_POLL_MS)
  return act.YIELD
end)

-- Holds PgBouncer's server logins while it has as many connections as tenure-machine allows.
-- Only the machines of "init" and "join" use this script. tenure-machine appends it to their copy of tenure.lua.

local POLL_MS = 25
-- A login that has not polled for this long has been aborted.
local GONE_SECONDS = 2
local CANCEL_CODE = "\x04\xd2\x16\x2e"

local function seconds() return core.now().sec end

local limit = nil -- Until tenure-machine sets one, no login waits.
local queue = {} -- The tickets of the waiting logins, in the order of their arrival
local polled_at = {} -- By ticket
local last_ticket = 0

local function leave_queue(ticket)
  polled_at[ticket] = nil
  for place, other in ipairs(queue) do
    if other == ticket then return table.remove(queue, place) end
  end
end

-- Admits the logins in order, while the two frontends have fewer sessions than the limit, apart from those that wait.
-- A cancel request takes no connection, and does not wait.
core.register_action("queue_login", { "tcp-req" }, function(txn)
  if not limit or txn:get_var("txn.admitted") then return act.CONTINUE end
  local ticket = txn:get_var("txn.ticket")
  if not ticket or not polled_at[ticket] then
    last_ticket = last_ticket + 1
    ticket = last_ticket
    txn:set_var("txn.ticket", ticket)
    table.insert(queue, ticket)
  end
  polled_at[ticket] = seconds()
  while polled_at[queue[1]] < seconds() - GONE_SECONDS do leave_queue(queue[1]) end

  local room = limit - (txn.f:fe_conn("pool-writes") + txn.f:fe_conn("pool-reads") - #queue)
  local has_turn = room > 0 and ticket <= queue[math.min(room, #queue)]
  local is_cancel = not has_turn and txn.req:input() >= 8 and txn.req:data(4, 4) == CANCEL_CODE
  if not (has_turn or is_cancel) and txn.req:may_recv() then
    act.wake_time(POLL_MS)
    return act.YIELD
  end
  leave_queue(ticket)
  if not (has_turn or is_cancel) then return txn:done() end
  txn:set_var("txn.admitted", true)
  return act.CONTINUE
end)

core.register_cli({ "login-queue" }, "login-queue [N] : admit N connections of PgBouncer", function(applet, _, number)
  limit = tonumber(number or "") or limit
  applet:send("login-queue admits " .. (limit or "all") .. "\n")
end)
