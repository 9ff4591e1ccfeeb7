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
