// The commands EVAL, EVALSHA, FCALL and SCRIPT.
#include "base/ascii.h"
#include "base/check.h"
#include "facet/lua/sha1.h"
#include "facet/script/budget.h"
#include "facet/script/call.h"
#include "facet/script/script_run.h"
#include "facet/script/script_store.h"
#include "facet/script/shebang.h"

namespace asterias::kv {
namespace {

// The error when the gateway attached no source, because it assumed the keys were in `default`.
constexpr std::string_view kNotAttached =
    "TRYAGAIN nothing was done: a keyspace was being created while the command was under way; send "
    "it again";

struct Found {
    std::string digest;
    uint8_t flags;
    // Called only if the interpreter has not compiled the source yet.
    std::function<std::optional<Bytes>()> read_text;
};
using Search = std::expected<Found, Reply>;

Search with_text(std::string digest, const Bytes& text) {
    const auto flags = flags_of_script(text.view());
    if (!flags) return std::unexpected(flags.error());
    return Found{std::move(digest), *flags, [text] { return text; }};
}

Search find_attached(const CommandView& command) {
    if (command.values[kScriptAttached].empty()) return std::unexpected(Reply::error(kNotAttached));
    wire::Reader in(command.values[kScriptAttached]);
    const Reply source = decode_reply(in);
    if (source.kind == Reply::Kind::Error) return std::unexpected(source);
    if (named_by(command) == NamedBy::Digest)
        return with_text(command.values[kScriptName].str(), source.text);
    CHECK(source.items.size() == 3, "a gateway attaches the reply of FUNCTION SHOW");
    return Found{source.items[0].text.str(), static_cast<uint8_t>(source.items[2].integer),
                 [text = source.items[1].text] { return text; }};
}

Search find_source(const Run& run, TimedHost& timed) {
    const Bytes& name = run.c.values[kScriptName];
    if (named_by(run.c) == NamedBy::Text) {
        timed.spend(4 * name.size());
        return with_text(lua::sha1_hex(name.view()), name);
    }
    if (!timed.host.stores_sources) return find_attached(run.c);
    Layer& records = timed.host.sequence->records();
    if (named_by(run.c) == NamedBy::Digest) {
        const Scripts scripts(records, run.keyspace());
        const auto flags = scripts.find(name.view());
        if (!flags) return std::unexpected(Reply::error(kNoScript));
        return Found{name.str(), *flags, [=] { return scripts.text(name.view()); }};
    }
    const Libraries libraries(records, run.keyspace());
    const auto found = libraries.find_function(name.view());
    if (!found) return std::unexpected(Reply::error(lua::kNoFunction));
    return Found{found->digest, found->flags,
                 [=] { return libraries.code(found->library, found->digest); }};
}

Reply run_script(const Run& run, bool asked_to_read) {
    const CommandView& command = run.c;
    if (command.values.size() < kScriptArguments) return Reply::error(kSyntaxError);
    ScriptRun script(run);
    const Search found = find_source(run, script);
    if (!found) return found.error();
    if (asked_to_read && !(found->flags & (lua::kNoWrites | kUndeclared)))
        return Reply::error(
            script.limits.reads_only
                ? "NOPERM this user may run only scripts and functions that have the flag no-writes"
                : "ERR Can not execute a script with write flag using *_ro command.");
    script.reads_only = asked_to_read || found->flags & lua::kNoWrites;

    lua::Interpreter& interpreter = script.interpreter(asked_to_read);
    const NamedBy by = named_by(command);
    const bool is_function = by == NamedBy::Function;
    script.host.has_called_function |= is_function;
    std::optional<Bytes> text = Bytes();
    if (by == NamedBy::Text || !interpreter.has(found->digest, is_function))
        text = found->read_text();
    if (!text) return Reply::error(is_function ? lua::kNoFunction : kNoScript);
    const lua::Source source{found->digest, text->view()};
    if (by == NamedBy::Text) {
        if (auto error = interpreter.compile(script, source)) return std::move(*error);
        // Read-only users store no scripts, because that could evict the scripts of other users.
        if (script.host.stores_sources && !script.limits.reads_only)
            Scripts(script.host.sequence->records(), run.keyspace())
                .store(found->digest, *text, found->flags, Scripts::Stay::Run);
    }
    return interpreter.run(script, source,
                           {is_function ? command.values[kScriptName].view() : "", command.keys,
                            std::span(command.values).subspan(kScriptArguments)});
}

}  // namespace

// EVAL, EVALSHA and FCALL: find the source, check its flags, and run it.

Reply eval(Run& run) { return run_script(run, false); }
Reply eval_ro(Run& run) { return run_script(run, true); }

// The subcommands of SCRIPT. The first value of each is its name, or its terms.

Reply script_exists(Run& run) {
    if (!run.context.scripts->stores_sources) return Reply::error(kStoredElsewhere);
    const Scripts scripts(run.elements, run.keyspace());
    Reply found = Reply::list();
    for (const Bytes& digest : std::span(run.c.values).subspan(1))
        found.items.push_back(Reply::number(scripts.find(lower_case(digest.view())).has_value()));
    return found;
}

Reply script_flush(Run& run) {
    if (!run.context.scripts->stores_sources) return Reply::error(kStoredElsewhere);
    const auto& values = run.c.values;
    if (values.size() > 2 ||
        (values.size() == 2 && !is_word(values[1], "sync") && !is_word(values[1], "async")))
        return Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
    Scripts(run.elements, run.keyspace()).flush();
    return Reply::ok();
}

// Outside a transaction, the leader answers this command without evaluating it.
Reply script_kill(Run&) { return Reply::error(kNotBusy); }

Reply script_load(Run& run) {
    if (!run.context.scripts->stores_sources) return Reply::error(kStoredElsewhere);
    const Bytes& text = run.c.values[1];
    if (text.size() > kScriptBytesMax) return Reply::error(kScriptTooLong);
    const auto flags = flags_of_script(text.view());
    if (!flags) return flags.error();
    TimedHost host(run, "SCRIPT LOAD");
    host.spend(4 * text.size());
    const std::string digest = lua::sha1_hex(text.view());
    if (auto error = host.interpreter(false).compile(host, {digest, text.view()})) return *error;
    const auto stay = run.c.number2 == kOnlyRemember ? Scripts::Stay::Run : Scripts::Stay::Loaded;
    const bool fits = Scripts(run.elements, run.keyspace()).store(digest, text, *flags, stay);
    if (!fits && stay == Scripts::Stay::Loaded) return Reply::error(kNoRoomForScript);
    return Reply::bulk(Bytes::copy(digest));
}

Reply script_show(Run& run) {
    if (!run.context.scripts->stores_sources) return Reply::error(kStoredElsewhere);
    auto text = Scripts(run.elements, run.keyspace()).text(lower_case(run.c.values[1].view()));
    return text ? Reply::bulk(std::move(*text)) : Reply::error(kNoScript);
}

}  // namespace asterias::kv
