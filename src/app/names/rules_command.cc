// asterias route, and the operations of asterias service on rules: the commands PROXY.*.
#include <cstdio>

#include "app/cli/port_operation.h"
#include "app/config/toml_document.h"
#include "app/names/rule_text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "edge/shared/limits.def"
#include "facet/names/api.h"
#include "facet/route/requests.h"
#include "wire/json/document.h"

namespace asterias::app {
namespace {

using route::Kind;

constexpr size_t kAppliedMax = edge::kTransactionCommandsMax;
constexpr size_t kOtherMembersColumns = 60;

// Returns the fields of a rule that `list` prints as separate columns.
std::vector<std::string> columns_of(Kind kind) {
    if (kind == Kind::Route) return {"host", "path", "port", "service"};
    if (kind == Kind::Delivery) return {"queue", "feed", "service"};
    return {};
}

std::vector<std::string> rule_row(const RuleKey& key, const json::Value& rule) {
    const std::vector<std::string> columns = columns_of(key.first);
    std::vector<std::string> row{key.second};
    for (const std::string& column : columns)
        row.push_back(!rule.has(column)            ? "-"
                      : rule[column].items.empty() ? shown(rule.string(column))
                                                   : config::toml_value(rule[column]));
    std::string others;
    for (size_t i = 0; i < rule.items.size(); i += 2)
        if (const std::string name = rule.items[i].text.str();
            std::ranges::count(columns, name) == 0)
            others +=
                (others.empty() ? "" : ", ") + name + "=" + config::toml_value(rule.items[i + 1]);
    row.push_back(cut(others, kOtherMembersColumns));
    return row;
}

std::string noun_of(const RuleKey& key) {
    const std::string name = shown(key.second);
    return key.first == Kind::Service   ? "policy of " + name
           : key.first == Kind::Breaker ? "held breaker of " + name
           : key.first == Kind::Drain   ? "drain of " + name
                                        : route::key_of(key.first, name);
}

RespClient::Command set_words(const RuleKey& key, const json::Value& rule) {
    return {"PROXY.SET", std::string(word_of(key.first)), key.second, json::document_of(rule)};
}

RespClient::Command delete_words(const RuleKey& key) {
    return {"PROXY.DELETE", std::string(word_of(key.first)), key.second};
}

// Each method returns an exit code, as its value or its error, after printing any failure.
class RuleCommand {
public:
    RuleCommand(const RuleOptions& options, const Caller& caller, RespClient client)
        : options_(options),
          caller_(caller),
          client_(std::move(client)),
          key_(route::kind_of(options.kind).value(), options.name) {}

    int run(const RuleSet& file) { return done(dispatch(file)); }

private:
    template <typename T = int>
    using Or = std::expected<T, int>;
    static int done(const Or<>& code) { return code ? *code : code.error(); }

    Or<> dispatch(const RuleSet& file) {
        const std::string op = options_.command.substr(options_.command.find(' ') + 1);
        if (op == "list") return list();
        if (op == "export") return print(TRY(stored(kKindsOfFiles)));
        if (op == "apply") return apply(file);
        if (const auto why = route::check_name(key_.first, key_.second))
            return caller_.fail(kUsage, *why);
        if (op == "breaker") return breaker();
        if (op == "remove" || options_.removes) return remove();
        if (op == "drain") return drain();
        if (op == "add") return store({});
        const auto rule = TRY(find());
        if (!options_.members.empty() || !options_.set.empty() || !options_.unset.empty())
            return store(rule.value_or(json::Value()));
        if (!rule && op != "policy")
            return caller_.fail(kCheckFailed, "there is no " + noun_of(key_));
        return print({{key_, rule.value_or(json::parse_or_null("{}"))}});
    }

    Or<resp::Value> ask(const RespClient::Command& words) { return checked(client_.call(words)); }

    Or<resp::Value> checked(Result<resp::Value> answer) const {
        return app::checked(std::move(answer), Effect::Changes, caller_);
    }

    Or<RuleSet> stored(std::span<const Kind> kinds) {
        RuleSet rules;
        for (const Kind kind : kinds)
            for (std::string after;;) {
                const resp::Value page =
                    TRY(ask({"PROXY.LIST", std::string(word_of(kind)), "AFTER", after}));
                if (page.items.empty()) break;
                for (const resp::Value& one : page.items)
                    rules[{kind, after = one.items.at(0).text.str()}] =
                        json::parse_or_null(one.items.at(1).text.view());
            }
        return rules;
    }

    // Fetches one rule by listing from a name that sorts just before the rule's name.
    Or<std::optional<json::Value>> find() {
        std::string before = key_.second;
        --before.back();
        const resp::Value page = TRY(ask(
            {"PROXY.LIST", std::string(word_of(key_.first)), "AFTER", before + '~', "COUNT", "1"}));
        if (page.items.empty() || page.items[0].items.at(0).text.view() != key_.second)
            return std::nullopt;
        return json::parse_or_null(page.items[0].items.at(1).text.view());
    }

    int print(const RuleSet& rules) const {
        std::fputs((options_.json ? rules_as_json(rules) + "\n" : rules_as_toml(rules)).c_str(),
                   stdout);
        return std::fflush(stdout) == 0
                   ? kDone
                   : caller_.fail(kFailed, "standard output cannot be written");
    }

    Or<> list() {
        const RuleSet rules = TRY(stored({&key_.first, 1}));
        if (options_.json) {
            print_json(json::Object().add("rules", json::Array::of(rules, [](const auto& one) {
                                              return json::Object()
                                                  .add("kind", word_of(one.first.first))
                                                  .add("name", one.first.second)
                                                  .add("rule",
                                                       json::Raw{json::document_of(one.second)});
                                          })));
            return kDone;
        }
        std::vector<std::vector<std::string>> rows{columns_of(key_.first)};
        rows[0].insert(rows[0].begin(), "name");
        rows[0].emplace_back("members");
        for (const auto& [key, rule] : rules)
            rows.push_back(rule_row(key, rule));
        std::fputs((rules.empty() ? "There is no rule of the kind " + options_.kind + ".\n"
                                  : table_text(rows))
                       .c_str(),
                   stdout);
        return kDone;
    }

    int report(const json::Object& more, const std::string& sentence) const {
        if (options_.json)
            print_json(json::Object()
                           .add("kind", word_of(key_.first))
                           .add("name", key_.second)
                           .merge(more));
        else
            std::puts(sentence.c_str());
        return kDone;
    }

    Or<> store(json::Value before) {
        const auto rule = with_options(std::move(before), options_);
        if (!rule) return caller_.fail(kUsage, rule.error().context);
        const bool is_new = TRY(ask(set_words(key_, *rule))).integer == 1;
        return report(json::Object().add("new", is_new),
                      (is_new ? "Added the " : "Updated the ") + noun_of(key_) + ".");
    }

    Or<> remove() {
        if (TRY(ask(delete_words(key_))).integer == 0)
            return caller_.fail(kCheckFailed, "there is no " + noun_of(key_));
        return report(json::Object().add("removed", true), "Removed the " + noun_of(key_) + ".");
    }

    Or<> drain() {
        const resp::Value found = TRY(ask({"SERVICE.FIND", "ID", key_.second, "ALL"}));
        if (kv::from_reply<api::InstancePage<>>(found).instances.empty())
            return caller_.fail(kCheckFailed, "there is no instance with the ID " + key_.second +
                                                  "; asterias service find NAME shows the IDs");
        const bool is_new = TRY(ask(set_words(key_, json::parse_or_null("{}")))).integer == 1;
        return report(json::Object().add("new", is_new),
                      "The instance " + key_.second + " receives no new requests.");
    }

    Or<> breaker() {
        std::string state = options_.state.starts_with("close") ? "closed" : options_.state;
        if (state.empty()) {
            const auto rule = TRY(find());
            state = rule ? http::lower(rule->string("state")) : "auto";
        } else {
            TRY(ask(state == "auto"
                        ? delete_words(key_)
                        : set_words(key_, json::parse_or_null(
                                              json::Object().add("state", state).text()))));
        }
        return report(json::Object().add("state", state),
                      "The breaker of " + key_.second +
                          (state == "auto" ? " opens and closes by itself, if the policy has one."
                                           : " is held " + shown(state) + "."));
    }

    Or<> apply(const RuleSet& file) {
        const RuleSet present = TRY(stored(kKindsOfFiles));
        std::vector<RespClient::Command> commands;
        std::vector<std::pair<const char*, RuleKey>> changes;
        size_t unchanged = 0;
        for (const auto& [key, rule] : file) {
            const auto old = present.find(key);
            if (old != present.end() && json::document_of(old->second) == json::document_of(rule)) {
                ++unchanged;
                continue;
            }
            commands.push_back(set_words(key, rule));
            changes.emplace_back(old == present.end() ? "add" : "update", key);
        }
        for (const auto& [key, rule] : present) {
            if (!options_.prune || file.contains(key)) continue;
            commands.push_back(delete_words(key));
            changes.emplace_back("remove", key);
        }
        if (commands.size() > kAppliedMax)
            return caller_.fail(
                kUsage,
                "one transaction changes at most 10000 rules (transaction-commands-max). "
                "Divide the file");
        if (!options_.dry_run && !commands.empty()) TRY(commit(std::move(commands)));
        if (options_.json) {
            print_json(json::Object()
                           .add("changes", json::Array::of(changes,
                                                           [](const auto& one) {
                                                               return json::Object()
                                                                   .add("change", one.first)
                                                                   .add("kind",
                                                                        word_of(one.second.first))
                                                                   .add("name", one.second.second);
                                                           }))
                           .add("unchanged", unchanged)
                           .add("dry_run", options_.dry_run));
            return kDone;
        }
        for (const auto& [verb, key] : changes)
            std::printf("%s %s\n", verb, route::key_of(key.first, key.second).c_str());
        std::printf("%s %s; %zu unchanged.\n", options_.dry_run ? "Would change" : "Changed",
                    count_text(changes.size(), "rule").c_str(), unchanged);
        return kDone;
    }

    Or<> commit(std::vector<RespClient::Command> commands) {
        commands.insert(commands.begin(), {"MULTI"});
        auto queued = client_.call_all(commands);
        if (!queued)
            return std::unexpected(
                caller_.fail(kFailed, "nothing was done: " + queued.error().context));
        for (resp::Value& answer : *queued)
            TRY(checked(std::move(answer)));
        resp::Value replies = TRY(ask({"EXEC"}));
        for (resp::Value& answer : replies.items)
            TRY(checked(std::move(answer)));
        return kDone;
    }

    const RuleOptions& options_;
    const Caller& caller_;
    RespClient client_;
    const RuleKey key_;
};

Result<RuleSet> rules_in_file(const std::string& path) {
    if (path.empty()) return {};
    return read_rules_file(TRY(read_text_file(path, config::kTomlBytesMax, "toml-bytes-max")),
                           path == "-" ? "standard input" : path);
}

}  // namespace

int run_rules(const RuleOptions& options) {
    const Caller caller{options.command.c_str(), "--node", options.json};
    const auto file = rules_in_file(options.file);
    if (!file) return caller.fail(kUsage, file.error().context);
    // Empty input may come from a command that has failed, and --prune would delete all rules.
    if (options.prune && options.file != "/dev/null" && file->empty())
        return caller.fail(
            kUsage,
            "nothing was changed, because the input has no rule. To remove all rules, "
            "name /dev/null as the file");
    auto doors = RedisDoors::make(options.access, caller);
    if (!doors) return doors.error();
    auto client = doors->enter();
    return client ? RuleCommand(options, caller, std::move(*client)).run(*file) : client.error();
}

}  // namespace asterias::app
