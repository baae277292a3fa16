// The subcommands of SCRIPT. The first value of each is its name, or its terms.
#include "base/ascii.h"
#include "facet/lua/sha1.h"
#include "facet/script/budget.h"
#include "facet/script/call.h"
#include "facet/script/shebang.h"
#include "facet/script/shelf.h"

namespace asterias::kv {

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
