// The routes of the command tables.
#include <algorithm>
#include <ranges>

#include "core/store/reply/map.h"
#include "edge/http/api.h"
#include "edge/http/route.h"

namespace asterias::edge_http {
namespace {

std::string json_of_item(const grammar::Http& http, const kv::Reply& item) {
    if (http.json_field.empty()) return json_of(item);
    json::Object object;
    for (size_t i = 0; i + 1 < item.items.size(); i += 2) {
        const std::string_view name = item.items[i].text.view();
        const kv::Reply& value = item.items[i + 1];
        const bool is_json = std::ranges::any_of(
            std::views::split(http.json_field, ' '),
            [name](const auto& field) { return std::string_view(field) == name; });
        object.add(name, json::Raw{is_json ? value.text.str() : json_of(value)});
    }
    return std::move(object).text();
}

// Returns the next request's `after` value: the last item of a full page, or else null.
std::string json_of_next(const grammar::Command& command, const Request& request,
                         const kv::Reply& page) {
    const auto count = std::ranges::find(command.options, "limit", &grammar::Argument::name);
    CHECK(count != command.options.end(), "a command that returns a page has the option limit");
    const auto given = request.query.find("limit");
    const uint64_t full = given == request.query.end() ? count->traits.by_default.value()
                                                       : http::number_of(given->second).value_or(0);
    if (page.items.empty() || page.items.size() != full) return "null";
    const kv::Reply& last = page.items.back();
    return json_of(last.items.empty() ? last : kv::member_of(last, command.http.cursor));
}

Response present(const grammar::Command& command, const Request& request,
                 const edge::Answer& answer) {
    const grammar::Http& http = command.http;
    if (answer.failed() || (request.changes() && http.items.empty())) return response_of(answer);
    if (http.items.empty()) return json_response(json_of_item(http, answer.reply));
    json::Array items;
    for (const kv::Reply& item : answer.reply.items)
        items.add(json::Raw{json_of_item(http, item)});
    json::Object page = json::Object().add(http.items, items);
    if (!http.cursor.empty())
        page.add("next", json::Raw{json_of_next(command, request, answer.reply)});
    return json_response(std::move(page).text());
}

}  // namespace

port::Task<Response> serve_command(Calls& calls, Request& request,
                                   const grammar::Command& command) {
    auto words = words_of(command, request);
    if (!words) co_return problem(400, "ERR " + words.error().context);
    edge::Call call;
    call.commands.push_back(std::move(*words));
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    Response response = present(command, request, answer);
    response.took_effect = request.changes();
    co_return std::move(response);
}

void Api::add_commands(grammar::Table table, ServeCommand serve) {
    for (const grammar::Command& first : table) {
        const std::string path(first.http.path);
        if (path.empty() || std::ranges::count(door_.routes(), path, &Route::path) > 0) continue;
        const grammar::Command *get = nullptr, *post = nullptr;
        for (const grammar::Command& command : table)
            if (command.http.path == path) (command.method() == "GET" ? get : post) = &command;
        door_.add(traced(calls_->gateway().tracer,
                         {path, get && post ? "GET, POST" : first.method(), Rule::Data,
                          [calls = calls_, serve, get, post](Request& request) {
                              return serve(*calls, request, request.changes() ? *post : *get);
                          }}));
    }
}

}  // namespace asterias::edge_http
