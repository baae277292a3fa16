// The tree of commands as a list, and as JSON.
#include "app/parser/help.h"
#include "client/console/version.h"
#include "wire/json/writer.h"

namespace asterias::app {
namespace {

json::Object json_of_option(const cli::Option& o) {
    return json::Object()
        .add("names", json::Array::of(o.names))
        .add("positional", o.is_positional())
        .add("takes_value", !o.is_flag())
        .add("repeats", repeats(o))
        .add("required", o.is_required)
        .add("type", o.type_name)
        .add("choices", json::Array::of(o.choices))
        .add("default", o.default_text)
        .add("what", o.help);
}

json::Object json_of_command(const cli::Command& command) {
    cli::Words path = cli::split(command.path(), ' ');
    path.erase(path.begin());
    return json::Object()
        .add("path", json::Array::of(path))
        .add("what", command.help)
        .add("leaf", command.commands.empty())
        .add("options", json::Array::of(command.options, json_of_option));
}

}  // namespace

bool repeats(const cli::Option& option) {
    return option.is_list() && (!option.word_count || option.word_count->second != 1);
}

std::vector<const cli::Command*> all_of(const cli::Command& root) {
    std::vector<const cli::Command*> all{&root};
    for (const cli::Command& below : root.commands)
        for (const cli::Command* each : all_of(below))
            all.push_back(each);
    return all;
}

std::string json_of(const cli::Command& root) {
    json::Listing listing;
    std::string all = json::Listing::begin({}, "commands");
    for (const auto* command : all_of(root))
        all += listing.item(json_of_command(*command));
    json::Array codes;
    for (const ExitCode& each : exit_codes())
        codes.add(json::Object().add("code", each.code).add("means", each.means));
    return all + json::Listing::end(json::Object().add("exit_codes", codes));
}

}  // namespace asterias::app
