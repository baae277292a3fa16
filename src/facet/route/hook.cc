#include "facet/route/hook.h"

#include <algorithm>

#include "base/text.h"
#include "facet/lua/sha1.h"
#include "facet/route/limits.def"
#include "facet/route/rules.h"
#include "proto/http/message.h"
#include "wire/errors/kinds.h"

namespace asterias::route {
namespace {

// This prologue is a single Lua line, so that errors report the hook's own line numbers. A header
// that occurs several times becomes a list.
constexpr std::string_view kBeginning =
    "local function read(from, to) local all = {} for i = from, to, 2 do "
    "local name, value = ARGV[i], ARGV[i + 1] local old = all[name] "
    "if not old then all[name] = value elseif type(old) == 'table' then old[#old + 1] = value "
    "else all[name] = {old, value} end end return all end "
    "local last = 7 + ARGV[7] "
    "local request = {method = ARGV[1], path = ARGV[2], query = ARGV[3], address = ARGV[5], "
    "user = ARGV[4] ~= '' and ARGV[4] or nil, headers = read(8, last)} "
    "local response = ARGV[6] ~= '0' and {status = ARGV[6] + 0, headers = read(last + 1, #ARGV)} "
    "or nil local own = (function(request, response) ";
constexpr std::string_view kEnd = R"(
end)(request, response)
local function write(all)
  local names, flat = {}, {}
  for name in pairs(all or {}) do names[#names + 1] = name end
  table.sort(names)
  for _, name in ipairs(names) do
    local values = all[name]
    for _, value in ipairs(type(values) == 'table' and values or {values}) do
      flat[#flat + 1] = tostring(name)
      flat[#flat + 1] = tostring(value)
    end
  end
  return flat
end
if own ~= nil and type(own) ~= 'table' then
  return {err = 'ERR a hook returns nothing, or a table with status, headers and body'}
end
local answer = own or response
local query = tostring(request.query or '')
return {tostring(request.method), tostring(request.path) .. (query ~= '' and '?' or '') .. query,
        write(request.headers), answer and (tonumber(answer.status or 200) or -1) or 0,
        write(answer and answer.headers), own and tostring(own.body or '') or false})";

class HookHost final : public lua::Host {
public:
    HookHost(uint64_t work, uint64_t seed) : left_(work), seed_(seed) {}

    void spend(uint64_t work) override {
        if (work > left_)
            throw kv::Aborted{kv::Reply::error("ERR it ran for too long (proxy-hook-work-max)")};
        left_ -= work;
    }
    kv::Reply call(const resp::Request&) override {
        return kv::Reply::error("ERR a hook cannot run commands");
    }
    std::optional<bool> may_call(const resp::Request&) override { return false; }
    void log(bool, std::string_view) override {}
    uint64_t seed() override { return seed_; }

private:
    uint64_t left_;
    const uint64_t seed_;
};

std::string reason_in(const kv::Reply& error) {
    std::string_view text = error.text.view().substr(0, 400);
    if (errors::is(text, errors::Err)) text = errors::sentence(text);
    return without_controls(text);
}

std::optional<std::string> take_headers(const kv::Reply& flat, http::Pairs& to) {
    to.clear();
    for (size_t i = 0; i + 1 < flat.items.size(); i += 2) {
        const std::string_view name = flat.items[i].text.view();
        const std::string_view value = flat.items[i + 1].text.view();
        if (!http::is_token(name) || !http::is_header_value(value))
            return "it wrote a header with a control character, or with a name that is none";
        if (!is_framing(name)) to.emplace_back(http::lower(name), value);
    }
    return std::nullopt;
}

}  // namespace

std::optional<std::string> check_hook(std::string_view text) {
    if (text.empty()) return std::nullopt;
    HookHost host(100 * kHookWorkMax, 0);
    try {
        const auto error = lua::Interpreter().compile(host, {lua::sha1_hex(text), text});
        if (!error) return std::nullopt;
        return "does not compile: " + reason_in(*error);
    } catch (const kv::Aborted& aborted) {
        return "does not compile: " + reason_in(aborted.error);
    }
}

Hook::Hook(std::string_view text)
    : source_(std::string(kBeginning).append(text).append(kEnd)), digest_(lua::sha1_hex(source_)) {}

std::optional<std::string> Hooks::run(const Hook& hook, Hooked& seen, uint64_t seed) {
    const size_t mark = std::min(seen.target.find('?'), seen.target.size());
    std::vector<Bytes> words;
    for (const std::string& word :
         {seen.method, seen.target.substr(0, mark),
          seen.target.substr(std::min(mark + 1, seen.target.size())), seen.user, seen.address,
          std::to_string(seen.status), std::to_string(2 * seen.request_headers.size())})
        words.push_back(Bytes::copy(word));
    for (const http::Pairs* headers : {&seen.request_headers, &seen.response_headers})
        for (const auto& [name, value] : *headers)
            words.insert(words.end(), {Bytes::copy(name), Bytes::copy(value)});
    kv::Reply reply;
    try {
        HookHost compiling(100 * kHookWorkMax, seed), running(kHookWorkMax, seed);
        const lua::Source source{hook.digest_, hook.source_};
        if (!interpreter_.has(hook.digest_, false))
            if (const auto error = interpreter_.compile(compiling, source))
                return reason_in(*error);
        reply = interpreter_.run(running, source, {.function = {}, .keys = {}, .arguments = words});
    } catch (const kv::Aborted& aborted) {
        reply = aborted.error;
    }
    if (reply.kind == kv::Reply::Kind::Error) return reason_in(reply);
    if (reply.items.size() != 6 || reply.content_bytes() > kHookBytesMax)
        return "it wrote more than 1 MiB (proxy-hook-bytes-max)";
    const auto& items = reply.items;
    seen.method = items[0].text.view();
    seen.target = items[1].text.view();
    if (!http::is_token(seen.method) || !http::is_origin_target(seen.target))
        return "it wrote a method or path that cannot be sent; a path begins with a slash, and has "
               "no blanks";
    const bool has_answered = items[5].kind == kv::Reply::Kind::Bulk;
    if ((has_answered || items[3].integer != seen.status) &&
        (items[3].integer < 200 || items[3].integer > 599))
        return "it wrote a status that is not from 200 to 599";
    seen.status = static_cast<int>(items[3].integer);
    if (has_answered) seen.body = items[5].text.str();
    if (auto why = take_headers(items[2], seen.request_headers)) return why;
    return take_headers(items[4], seen.response_headers);
}

}  // namespace asterias::route
