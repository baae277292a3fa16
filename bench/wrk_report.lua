-- For wrk: reports as JSON. It has no function for requests, so wrk sends them without Lua.
function done(summary, latency)
  local errors = summary.errors
  print(string.format('{"requests":%d,"per_second":%f,"p99_us":%d,"broken":%d,"refused":%d}',
    summary.requests, summary.requests * 1e6 / summary.duration, latency:percentile(99),
    errors.connect + errors.read + errors.write + errors.timeout, errors.status))
end
