-- For wrk: sends random lines of a file (method, path and body, with tabs), and reports as JSON.
local requests = {}

function init(arguments)
  for line in io.lines(arguments[1]) do
    local method, path, body = line:match("^(.-)\t(.-)\t(.*)$")
    table.insert(requests, wrk.format(method, path, nil, body))
  end
end

function request()
  return requests[math.random(#requests)]
end

function done(summary, latency)
  local errors = summary.errors
  print(string.format('{"requests":%d,"per_second":%f,"p99_us":%d,"failed":%d}',
    summary.requests, summary.requests * 1e6 / summary.duration, latency:percentile(99),
    errors.connect + errors.read + errors.write + errors.status))
end
