-- Written by tenure-machine. To change it, name a copy in lua-load in haproxy.cfg.
-- Routes HAProxy's clients to the primary of a Tenure cluster. haproxy.cfg loads this script.
--
-- A task reads the health checks of the backend "leader", chooses the primary, and closes the sessions
-- of a replaced one. The action "wait_for_primary" holds each new connection until there is a primary.
-- The script never changes a server's administrative state, so "drain" and "maint" stay.

-- HAProxy 2.6 cannot call Lua when a check ends, so the task and the held connections poll.
local TASK_POLL_MS = 25
local HELD_POLL_MS = 10
-- Further held connections poll slowly, so that they do not all log in at once and exceed max_connections.
local MOST_FAST_POLLERS = 50
local SLOW_POLL_MS = 1000
-- A little more than "timeout connect": after this time, a client has connected or is being retried.
local CONNECT_MS = 220
-- A daemon may still pass its check for this long after its PostgreSQL has crashed.
local CRASH_NOTICE_MS = 200
-- A recreated cluster starts on a lower timeline, so the highest is forgotten after this time without a primary.
local FORGET_TIMELINE_MS = 3000

local leader = nil -- The backend. From HAProxy 2.8 on, each lookup in core.backends builds a new object.
local primary = nil -- The name of the last primary. It keeps its sessions until another node replaces it.
local usable = false -- The primary passes its check, and gets new connections.
local changed_at = 0 -- When `primary` or `usable` last changed
local highest_timeline = 0
local unreachable_at = 0 -- When a client could not connect to the primary
local routed_at = 0 -- When a client was last sent to the primary
local close_at = {} -- For each replaced primary, when to close its sessions
local fast_pollers = {} -- The deadlines of the held connections that poll fast, earliest first

local function now()
  local time = core.now()
  return time.sec * 1000 + time.usec // 1000
end

-- A node is a server in two backends, under the same name.
local function daemon(name) return leader.servers[name] end
local function postgres(name) return core.backends.primary.servers[name] end

local function hold_clients(why)
  usable, changed_at = false, now()
  core.Warning("holding new connections: " .. primary .. " " .. why)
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

local function follow_checks()
  leader = leader or core.backends.leader
  if now() < unreachable_at + CRASH_NOTICE_MS then daemon(primary):check_force_down() end
  if usable and not daemon(primary):get_stats().status:match("^UP") then hold_clients("fails its check") end
  if not usable and now() > changed_at + FORGET_TIMELINE_MS then highest_timeline = 0 end

  -- Reading every server is costly, and needless while no other one is up. HAProxy 2.6 lacks get_srv_act.
  local servers_up = leader.get_srv_act and leader:get_srv_act() or leader:get_stats().act
  if servers_up <= (usable and 1 or 0) then return end
  local name, timeline = find_primary()
  if not name then return end
  if name ~= primary then replace_primary(name) end
  highest_timeline = math.max(highest_timeline, timeline)
  unreachable_at, fast_pollers = 0, {}
  usable, changed_at = true, now()
  core.Warning(name .. " is the primary")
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
