#include "edge/shared/feed/pages.h"

#include "wire/errors/kinds.h"
#include "wire/json/writer.h"

namespace asterias::edge {

std::string json_of_event(const kv::Reply& event) {
    json::Object object;
    for (size_t i = 0; i + 1 < event.items.size(); i += 2) {
        const std::string_view name = event.items[i].text.view();
        const kv::Reply& value = event.items[i + 1];
        if (value.kind == kv::Reply::Kind::Integer)
            object.add(name, value.integer);
        else if (value.kind == kv::Reply::Kind::Array)
            object.add(name, json::Array::of(value.items, &kv::Reply::integer));
        else if (name != "cursor")
            object.add(name, json::Data{value.text.view()});
    }
    return std::move(object).text();
}

// Keeps only the first sentence of the error, because the rest is advice for a client.
std::optional<std::string> reason_of_gap(const kv::Reply& reply) {
    const std::string_view error = reply.kind == kv::Reply::Kind::Error ? reply.text.view() : "";
    if (error == kForeignCursor) return "the cursor is from another cluster, as after a restore";
    if (!errors::is(error, errors::Compacted)) return std::nullopt;
    const std::string_view reason = errors::sentence(error);
    return std::string(reason.substr(0, reason.find(". ")));
}

std::string json_of_gap(std::string_view reason) {
    return json::Object().add("event", "gap").add("reason", reason).text();
}

}  // namespace asterias::edge
