// Keyspaces, buckets, topics, the rules of the proxy, and the schedule of backups.
#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "app/apply/bucket_rules.h"
#include "app/apply/owners.h"
#include "base/ascii.h"
#include "base/text.h"
#include "client/console/text.h"
#include "client/reply_map.h"
#include "core/catalogue/applications.h"
#include "core/catalogue/nodes.h"
#include "core/catalogue/partitions.h"
#include "core/dial/words.h"
#include "facet/file/calls.h"
#include "facet/file_commands/api.h"
#include "facet/route/api.h"
#include "facet/route/requests.h"
#include "facet/route/rules.h"
#include "facet/topic/settings.h"
#include "facet/topic_commands/api.h"
#include "proto/policy/policy.h"
#include "service/fragment/status.h"
#include "tool/archive/seal.h"
#include "tool/store/backup_store.h"
#include "wire/json/document.h"

namespace asterias::app::apply {
namespace {

uint64_t number_in(const Object& object, const std::string& field) {
    return to_number(object[field]).value_or(0);
}

void check_range(const Object& object, const std::string& field, uint64_t most,
                 Mistakes& mistakes) {
    const uint64_t number = number_in(object, field);
    if (object.has(field) && object[field] != "auto" && (number == 0 || number > most))
        mistakes.push_back({field, field + " takes a number from 1 to " + std::to_string(most)});
}

// Returns the changed values as options of the command line.
Values options_of(const Change& change) {
    Values options = change.changed.values;
    for (auto& [key, value] : options)
        if (change.kind->field(key).type == Type::Time) value += "ms";
    return options;
}

void check_keyspace(const Kind&, const std::string& name, Object& keyspace, Mistakes& mistakes) {
    if (name != "default") passes(catalogue::check_name(name), "", mistakes);
    check_range(keyspace, "copies", catalogue::kCopiesMax, mistakes);
    check_range(keyspace, "partitions", catalogue::kPartitionsMax, mistakes);
    if (keyspace["history"] == "0" && keyspace.has("history-bytes"))
        mistakes.push_back({"history-bytes", "history-bytes needs a history"});
    if (!keyspace.has("consistency") || keyspace["consistency"] == "default") return;
    if (const auto words = dial::parse_words(keyspace["consistency"]);
        passes(words, "consistency", mistakes))
        keyspace.values["consistency"] = dial::text_of(words->choice);
}

// Names the settings of a keyspace that its table, if it has one, cannot carry.
void find_further_settings(Cluster& cluster, const json::Value& row) {
    const std::string name = row.string("name");
    const bool is_of_databases = catalogue::databases_in(name).has_value();
    const bool has_table = !name.starts_with('@') && !catalogue::application_in(name);
    const std::pair<const char*, bool> settings[] = {
        {"--on", row.boolean("pinned")},
        {"--without", !row.array("without").empty()},
        {"--bytes-max", !has_table && !is_of_databases && row.number("bytes_max") > 0},
        {"--history", !has_table && row.number("history_ms") > 0},
        {"--copies", !has_table && row.boolean("copies_chosen")},
        {"--partitions",
         !has_table && (row.number("partitions") > 1 || row.boolean("partitions_auto"))},
        {"--mode", !has_table && !is_of_databases && row.string("mode") != "cp"},
        {"--consistency", !has_table && row.string("consistency") != "default"}};
    for (const auto& [option, is_set] : settings)
        if (is_set) cluster.leave_out(option + (" of the keyspace " + name));
}

Result<Objects> read_keyspaces(const Kind& kind, Cluster& cluster) {
    Objects all;
    const json::Value reply = TRY(cluster.get("keyspace"));
    for (const json::Value& row : reply.array("keyspaces")) {
        find_further_settings(cluster, row);
        if (row.string("name").starts_with('@') || catalogue::application_in(row.string("name")))
            continue;
        Object& object = all[row.string("name")];
        for (const Field& field : kind.fields)
            if (row.has(field.member())) object.values[field.name] = row.string(field.member());
        // A change of the mode is unfinished, so every mode of a file differs from this one.
        if (object["lag-max"] == "0") {
            object.values.erase("mode");
            object.values.erase("lag-max");
        }
        object.values["evict"] = row.boolean("evict") ? "1" : "0";
        // An export says this with `evict` alone.
        if (object["policy"] == catalogue::kPolicyNames.front() &&
            !cluster.wanted(kind.name, row.string("name")).has("policy"))
            object.values.erase("policy");
        if (!row.boolean("copies_chosen")) object.values["copies"] = "auto";
        if (row.boolean("partitions_auto")) object.values["partitions"] = "auto";
        object.facts["content"] = "all its keys";
        for (const Field& field : kind.fields)  // those of other modes
            if (!object.has(field.name)) object.facts[field.name] = field.usual.value();
    }
    return all;
}

// The command adds to the present consistency, and ends an eviction with its limit.
Values keyspace_options(const Change& change) {
    Values options = options_of(change);
    if (options.contains("consistency")) options["consistency"].insert(0, "default,");
    if (options.contains("bytes-max") && change.wanted->has("evict"))
        options["evict"] = (*change.wanted)["evict"];
    if ((options.contains("bytes-max") || options.contains("evict")) &&
        change.wanted->has("policy"))
        options["policy"] = (*change.wanted)["policy"];
    return options;
}

// Says in the words of the nodes why the changed keyspace would miss its goal, or returns "".
std::string miss_of(const catalogue::Catalogue& goals, const Change& change) {
    if (change.present && !change.changed.has("copies") && !change.changed.has("mode")) return "";
    const Object after = change.after();
    const uint32_t copies = to_number<uint32_t>(after["copies"])
                                .value_or(std::min(catalogue::kUsualCopies, active_nodes(goals)));
    catalogue::Catalogue next = goals;
    next.keyspaces.push_back({.id = {}, .name = change.name, .copies = copies, .members = {}});
    next.keyspaces[0].copies_chosen =
        number_in(change.changed, "copies") > 0 ||
        (!change.present && nodes_for(goals, goal_of(goals, change.name)) < copies);
    if (change.changed["mode"] == "sync") next.keyspaces[0].settings.mode = dial::Mode::Sync;
    if (const auto kept = check_goals(goals, next); !kept) return kept.error().context;
    const bool moves =
        !change.present && after["move"] == "1" && !goals.goals.contains(change.name);
    return moves ? obstacle_to_copy(goals, "default", change.name) : "";
}

Result<> expect_accepted_keyspace(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    Values query{{"op", "plan"},
                 {"name", change.name},
                 {"move", (*change.wanted)["move"]},
                 {"create", change.present ? "0" : "1"}};
    for (const auto& [key, value] : keyspace_options(change))
        query[with_underscores(key)] = value;
    // A change needs no leader, but its plan does.
    if (const auto plan = cluster.get("keyspace", query);
        !plan && plan.error().code == Errc::Conflict &&
        plan.error().context != miss_of(TRY(goals_of(cluster, false)), change))
        passes(plan, "", obstacles);
    else if (const std::string why = miss_of(TRY(goals_of(cluster)), change); !why.empty())
        obstacles.push_back({"", why});
    if (change.present || (*change.wanted)["move"] == "1") return {};
    const auto keys = cluster.ask({"SCAN", "0", "MATCH", change.name + ":*", "COUNT", "1000"});
    if (keys && !keys->items.at(1).items.empty())
        obstacles.push_back({"", "the keyspace default has keys with its prefix; add move = true"});
    return {};
}

Result<> find_keyspace_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (!change.wanted) {
        const auto plan = cluster.post(
            "keyspace", {{"op", "check"}, {"of", "drop"}, {"name", change.name}, {"force", "1"}});
        return add_obstacles(plan, obstacles);
    }
    const std::string mode = change.after()["mode"];
    if (change.present && (mode == "ap") != ((*change.present)["mode"] == "ap"))
        obstacles.push_back({"mode",
                             "a keyspace cannot change to or from the mode ap. Keep the "
                             "present mode, or choose another name"});
    if (change.wanted->has("conflicts") && mode != "ap")
        obstacles.push_back({"conflicts", "conflicts needs the mode ap"});
    if (change.wanted->has("lag-max") && mode != "async" && mode != "lazy")
        obstacles.push_back({"lag-max", "lag-max needs the mode async or lazy"});
    if (change.wanted->has("unsynced-max") && mode != "ap")
        obstacles.push_back({"unsynced-max", "unsynced-max needs the mode ap"});
    if (!obstacles.empty() || !cluster.has_recalled()) return {};
    return expect_accepted_keyspace(cluster, change, obstacles);
}

Field policy_field() {
    const auto& names = catalogue::kPolicyNames;
    return {"policy", Type::Text, "noeviction", Use::Changeable, {names.begin(), names.end()}};
}

// The name of a table of the kind `redis` is APP for all databases, or APP/NUMBER.
Values database_named(const std::string& name) {
    const size_t slash = name.find('/');
    return {{"name", name.substr(0, slash)},
            {"db", slash == name.npos ? "all" : name.substr(slash + 1)}};
}

void check_redis(const Kind&, const std::string& name, Object& redis, Mistakes& mistakes) {
    const std::string db = database_named(name)["db"];
    const auto number = to_number(db).value_or(kApplicationDatabases);
    if (name.contains('/') && (number >= kApplicationDatabases || db != std::to_string(number)))
        mistakes.push_back({"", R"(write [redis.APP] or [redis."APP/N"], with N from 0 to 15)"});
    if (const uint64_t lag_ms = number_in(redis, "lag-max");
        redis.has("lag-max") && (lag_ms < 10 || lag_ms > dial::kAgeMsMax))
        mistakes.push_back({"lag-max", "lag-max takes a time from 10ms to 1h"});
    if (redis.values.empty()) redis.values["mode"] = "cp";  // as an export writes it
}

// A choice that was taken back keeps its keyspace, and counts as absent.
Result<Objects> read_redis(const Kind& kind, Cluster& cluster) {
    Objects all;
    const json::Value reply = TRY(cluster.get("keyspace"));
    for (const json::Value& row : reply.array("keyspaces")) {
        const std::string keyspace = row.string("name");
        const auto own = catalogue::databases_in(keyspace);
        if (!own) continue;
        const std::string name =
            std::string(own->name) + (own->number ? "/" + std::to_string(*own->number) : "");
        if (row.string("mode") == "cp" && row.number("bytes_max") == 0 && !cluster.is_export() &&
            !cluster.wanted(kind.name).contains(name))
            continue;
        Object& object = all[name];
        for (const Field& field : kind.fields)
            (row.has(field.member()) ? object.values : object.facts)[field.name] =
                row.string(field.member());
        // A change of the mode is unfinished, or the keys are still being moved.
        if (object["lag-max"] == "0" || !row.boolean("settled")) object.values.clear();
        object.facts["content"] = "no keys: the databases return to cp, without a limit";
    }
    return all;
}

Result<> find_redis_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (!change.wanted) return {};
    const Object after = change.after();
    if (change.wanted->has("lag-max") && after["mode"] != "lazy")
        obstacles.push_back({"lag-max", "lag-max needs the mode lazy"});
    if (change.wanted->has("policy") && after["policy"] != "noeviction" &&
        number_in(after, "bytes-max") == 0)
        obstacles.push_back({"policy", "without bytes-max, no key is evicted"});
    const std::string name = database_named(change.name)["name"];
    Object app = cluster.wanted("app", name);
    if (const Objects& all = *TRY(cluster.present("app")); all.contains(name))
        app.values.merge(Values(all.at(name).values));
    if (const uint64_t quota = number_in(app, "quota"); quota && after.has("policy") &&
                                                        after["policy"] != "noeviction" &&
                                                        number_in(after, "bytes-max") >= quota)
        obstacles.push_back({"bytes-max", "the cache would fill the quota of " + name +
                                              " before it evicts. Choose a lower limit"});
    return cluster.expect("app", name, "", obstacles);
}

Result<> store_redis(Cluster& cluster, const Change& change) {
    Values options =
        change.wanted ? change.wanted->values : Values{{"mode", "cp"}, {"bytes-max", "0"}};
    if (!change.present)
        options.merge(Values{{"mode", "cp"}, {"bytes-max", "0"}, {"policy", "noeviction"}});
    if (options.contains("lag-max")) options["lag-max"] += "ms";
    options.merge(database_named(change.name));
    return cluster.run("app", "redis", options);
}

Result<> store_keyspace(Cluster& cluster, const Change& change) {
    Values options = keyspace_options(change);
    if (!change.present) {
        Values first{{"name", change.name}, {"move", (*change.wanted)["move"]}};
        if (change.changed["copies"] == "auto") options.erase("copies");
        for (const char* key : {"mode", "copies", "partitions", "consistency", "conflicts"})
            first.insert(options.extract(key));
        TRY(cluster.run("keyspace", "create", first));
    }
    if (options.empty()) return {};
    options["name"] = change.name;
    return cluster.run("keyspace", "set", options);
}

std::string public_statement(const std::string& bucket, const std::string& pattern) {
    return json::Object()
        .add("Action", "s3:GetObject")
        .add("Effect", "Allow")
        .add("Principal", "*")
        .add("Resource", "arn:aws:s3:::" + bucket + "/" + pattern)
        .text();
}

std::string policy_of(const std::string& bucket, Words statements, const std::string& patterns) {
    for (const std::string& pattern : items_in(patterns))
        statements.push_back(public_statement(bucket, pattern));
    if (statements.empty()) return "{}";
    const std::string all = "[" + join_text(statements, ",") + "]";
    return json::Object().add("Statement", json::Raw{all}).add("Version", "2012-10-17").text();
}

// The key public stands for all statements that may allow something to everyone. One of another
// form is shown as it is, and so differs from every pattern.
void split_policy(const std::string& name, Object& bucket) {
    const json::Value policy = json::parse_or_null(bucket["policy"]);
    const json::Value& all = policy["Statement"];
    Words patterns, others;
    for (const json::Value& one : all.has("Effect") ? std::span(&all, 1) : std::span(all.items)) {
        const std::string text = sorted_json(one), resource = one.string("Resource");
        const std::string pattern = resource.substr(resource.find('/') + 1);
        if (one.string("Effect") == "Deny" ||
            (one.has("Principal") && !json::document_of(one["Principal"]).contains('*')))
            others.push_back(text);
        else
            patterns.push_back(text == public_statement(name, pattern) ? pattern : text);
    }
    bucket.values["public"] = list_of(std::move(patterns));
    bucket.facts["others"] = join_text(others, "\n");
}

void check_bucket(const Kind&, const std::string& name, Object& bucket, Mistakes& mistakes) {
    if (!file::is_bucket_name(name))
        return mistakes.push_back(
            {"", "a name has 3 to 63 lower-case letters, digits, dots and hyphens"});
    if (const auto code = fragment::code_named(bucket["code"]);
        bucket.has("code") && passes(code, "code", mistakes))
        bucket.values["code"] = text_of(*code);
    check_bucket_rules(bucket, mistakes);
    if (bucket.has("public") && bucket.has("policy"))
        mistakes.push_back({"public", "give either public or policy"});
    const std::string text =
        bucket.has("policy") ? bucket["policy"] : policy_of(name, {}, bucket["public"]);
    if (text == "{}") return;
    if (const auto parsed = policy::Policy::parse(text); passes(parsed, "policy", mistakes))
        passes(parsed->check_resources(name), "policy", mistakes);
}

Result<Objects> read_buckets(const Kind& kind, Cluster& cluster) {
    Objects all;
    bool needs_codes = false;
    for (const resp::Value& item : TRY(cluster.list(api::FileBuckets{}))) {
        const auto row = kv::from_reply<api::BucketRow>(item);
        Object& object = all[row.name];
        object.values["versioning"] = row.versioning;
        if (const uint64_t count = row.files + row.old_versions + row.delete_markers)
            object.facts["content"] = count_text(count, "file");
        if (row.object_lock) object.facts["locked"];
        if (!cluster.needs(kind, row.name)) continue;
        const Bytes text = TRY(cluster.ask(api::FilePolicy{row.name})).text;
        object.values["policy"] = text.empty() ? "{}" : sorted_json(TRY(json::parse(text)));
        const Object described = cluster.wanted(kind.name, row.name);
        if (!row.arrivals.empty()) cluster.leave_out("the FILE.NOTIFY rules of " + row.name);
        if (!cluster.is_export()) split_policy(row.name, object);
        // If one of these two keys has replaced the other, only further statements can be left.
        if (described.has("policy")) object.facts["public"];
        if (described.has("public"))
            object.values["policy"] = policy_of(row.name, items_in(object.facts["others"]), "");
        TRY(read_bucket_rules(kind, cluster, row.name, object));
        needs_codes |= cluster.needs(kind, row.name, "code");
    }
    if (!needs_codes) return all;
    const json::Value storage = TRY(cluster.get("storage"));
    for (const json::Value& row : storage.array("buckets"))
        if (const auto found = all.find(row.string("name")); found != all.end())
            found->second.values["code"] = row.string("code");
    return all;
}

// Returns the policy that the change stores, or "{}" to remove it, or an empty text to keep it.
std::string new_policy(const Change& change) {
    const Object& changed = change.changed;
    if (!changed.has("policy") && !changed.has("public")) return "";
    if (!change.wanted->has("public")) return changed["policy"];
    const bool keeps_others = change.present && !changed.has("policy");
    return policy_of(change.name, items_in(keeps_others ? change.present->facts.at("others") : ""),
                     (*change.wanted)["public"]);
}

Result<> find_bucket_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (!change.wanted && change.present->facts.contains("content"))
        obstacles.push_back(
            {"",
             "it is not empty; first run asterias file rm --recursive --versions " + change.name});
    if (change.present && change.changed["versioning"] == "off")
        obstacles.push_back(
            {"versioning", "versioning cannot be off again, but it can be suspended"});
    if (change.wanted) TRY(find_rule_obstacles(cluster, change, obstacles));
    if (const std::string text = new_policy(change); !text.empty() && text != "{}") {
        const char* key = change.wanted->has("public") ? "public" : "policy";
        if (const auto parsed = policy::Policy::parse(text);
            passes(parsed, key, obstacles) && parsed->is_public() &&
            blocks_public_policy(cluster, change.name))
            obstacles.push_back(
                {key, "the bucket has BlockPublicPolicy; first change its access block"});
    }
    const auto code = fragment::code_named(change.changed["code"]);
    if (!code) return {};
    const catalogue::Catalogue goals = TRY(goals_of(cluster));
    const auto goal = goal_of(goals, TRY(place_of(cluster, change, "@files")));
    passes(fragment::check_nodes(*code, nodes_for(goals, goal)), "code", obstacles);
    return {};
}

Result<> store_bucket(Cluster& cluster, const Change& change) {
    const Object& changed = change.changed;
    if (!change.present) TRY(cluster.tell(api::FileCreate{change.name}));
    if (changed.has("versioning") && changed["versioning"] != "off")
        TRY(cluster.tell(api::FileVersioning{change.name, changed["versioning"]}));
    if (changed.has("code"))
        TRY(cluster.run("storage", "set", {{"bucket", change.name}, {"code", changed["code"]}}));
    TRY(store_bucket_rules(cluster, change));
    const std::string text = new_policy(change);
    if (text.empty()) return {};
    return cluster.tell(api::FilePolicy{change.name, text == "{}" ? "" : text});
}

bool is_kafka_setting(const std::string& key) {
    return key != "partitions" && key != "from-keyspace";
}

void check_topic(const Kind&, const std::string& name, Object& object, Mistakes& mistakes) {
    passes(topic::check_name(name), "", mistakes);
    check_range(object, "partitions", topic::kTopicPartitionsMax, mistakes);
    topic::Settings settings;
    for (auto& [key, value] : object.values)
        if (is_kafka_setting(key) && passes(topic::set(settings, key, value), key, mistakes))
            value = topic::value_of(settings, key);
    passes(topic::check_together(settings), "", mistakes);
}

Result<Objects> read_topics(const Kind& kind, Cluster& cluster) {
    Objects all;
    for (const resp::Value& item : TRY(cluster.list(api::TopicList{}))) {
        const auto row = kv::from_reply<api::TopicRow>(item);
        Object& object = all[row.name];
        object.values = {{"partitions", std::to_string(row.partitions)},
                         {"from-keyspace", row.keyspace.value_or("")}};
        object.facts["content"] = count_text(static_cast<uint64_t>(row.records), "record");
        if (!cluster.needs(kind, row.name)) continue;
        const resp::Value details = TRY(cluster.ask(api::TopicInfo{row.name}));
        for (const topic::SettingRow& setting : topic::setting_rows()) {
            const resp::Value& value = part_of(part_of(details, "settings"), setting.name);
            object.values.emplace(setting.name,
                                  value.is_null() ? setting.default_value : value.text.view());
        }
        // A retention that the file names must hold when the cluster's default changes.
        const resp::Value& own = part_of(details, "own_settings");
        const Object wanted = cluster.wanted(kind.name, row.name);
        for (const std::string key : {"cleanup.policy", "retention.bytes", "retention.ms"})
            if (!own.is_null() && wanted.has(key) && wanted[key] == object[key] &&
                std::ranges::count(topic::items_of(own.text.view()), key) == 0)
                object.values[key] += " by default";
    }
    return all;
}

Result<> find_topic_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (change.present && change.changed.has("partitions") &&
        number_in(change.changed, "partitions") < number_in(*change.present, "partitions"))
        obstacles.push_back({"partitions", "it has " + (*change.present)["partitions"] +
                                               " partitions, and that number can only grow"});
    if (change.wanted && change.present) {
        Object after = *change.wanted;
        for (const char* key : {"min.compaction.lag.ms", "max.compaction.lag.ms"})
            after.values.emplace(key, (*change.present)[key]);
        check_topic(*change.kind, change.name, after, obstacles);
    }
    const std::string source = change.changed["from-keyspace"];
    if (source.empty()) return {};
    bool has_history = false;
    for (const Objects* all : {TRY(cluster.present("keyspace")), &cluster.wanted("keyspace")})
        if (all->contains(source))
            for (const char* key : {"history-bytes", "history"})
                if (all->at(source).has(key)) has_history = all->at(source)[key] != "0";
    if (!has_history)
        obstacles.push_back(
            {"from-keyspace", "its keyspace needs a history, such as history = \"1h\""});
    const std::string place = TRY(place_of(cluster, change, "@topics"));
    if (const auto why = obstacle_to_copy(TRY(goals_of(cluster)), source, place); !why.empty())
        obstacles.push_back({"from-keyspace", why});
    return cluster.expect("keyspace", source, "from-keyspace", obstacles);
}

Result<> store_topic(Cluster& cluster, const Change& change) {
    Words words =
        change.present ? Words(api::TopicAlter{change.name}) : Words(api::TopicCreate{change.name});
    for (const auto& [key, value] : change.changed.values)
        if (is_kafka_setting(key))
            words.insert(words.end(), {"SET", key, value});
        else if (!value.empty())
            words.insert(words.end(), {key == "partitions" ? "PARTITIONS" : "KEYSPACE", value});
    return cluster.tell(std::move(words));
}

void check_rule(const Kind& kind, const std::string& name, Object& object, Mistakes& mistakes) {
    const std::string rule = rule_of(object);
    if (rule.size() > route::kRuleBytesMax)
        return mistakes.push_back({"", "a rule has at most 64 KiB (proxy-rule-bytes-max)"});
    if (auto found =
            route::check(route::kind_of(kind.name).value(), name, json::parse_or_null(rule)))
        mistakes.push_back({found->pointer.erase(0, 1), found->what});
}

Result<Objects> read_rules(const Kind& kind, Cluster& cluster) {
    Objects all;
    for (std::string after;;) {
        const resp::Value page = TRY(cluster.ask(api::ProxyList{kind.name, after}));
        if (page.items.empty()) return all;
        for (const resp::Value& one : page.items) {
            Object& object = all[after = one.items.at(0).text.str()];
            const json::Value rule = TRY(json::parse(one.items.at(1).text));
            for (size_t i = 0; i + 1 < rule.items.size(); i += 2)
                if (rule.items[i + 1].kind != json::Value::Kind::Null)
                    object.values[rule.items[i].text.str()] = json::document_of(rule.items[i + 1]);
        }
    }
}

Result<> expect_valid_rule(Cluster&, const Change& change, Mistakes& obstacles) {
    if (!change.wanted || !change.present) return {};
    const json::Value after = route::merged(json::parse_or_null(rule_of(*change.present)),
                                            json::parse_or_null(rule_of(*change.wanted)));
    if (auto found = route::check(route::kind_of(change.kind->name).value(), change.name, after))
        obstacles.push_back({"", "together with its stored fields, " + found->what});
    return {};
}

Result<> change_rule(Cluster& cluster, const Change& change) {
    if (!change.wanted) return cluster.tell(api::ProxyDelete{change.kind->name, change.name});
    return cluster.tell(api::ProxySet{change.kind->name, change.name, rule_of(*change.wanted)});
}

void check_backup(const Kind&, const std::string&, Object& backup, Mistakes& mistakes) {
    std::string& store = backup.values["store"];
    if (store.starts_with('/'))
        store = std::filesystem::path(store).lexically_normal();
    else if (!store.starts_with("rclone:"))
        mistakes.push_back({"store", "store takes an absolute path, or rclone:REMOTE:PATH"});
    while (store.size() > 1 && store.ends_with('/') && !store.ends_with(":/"))
        store.pop_back();
    for (const std::string field : {"every", "keep"})
        if (backup.has(field) && number_in(backup, field) < 1000)
            mistakes.push_back({field, field + " takes at least 1s"});
    if (backup.has("passphrase") && backup.values.emplace("unencrypted", "0").first->second == "1")
        mistakes.push_back({"unencrypted", "give either passphrase or unencrypted"});
}

// The passphrase never leaves this machine. Errors: Conflict if it is wrong, and those of a store.
Result<> open_backups(const Object& backup) {
    const std::unique_ptr<Store> store = TRY(open_store(backup["store"], seconds(20)));
    const Bytes header = TRY(store->get(kStoreHeader));
    TRY(archive::Seal::of(header, backup["passphrase"]));
    return {};
}

Result<Objects> read_backup(const Kind& kind, Cluster& cluster) {
    const json::Value status = TRY(cluster.get("backup"));
    Objects all;
    if (status.boolean("scheduled"))
        all[""].values = {{"store", status.string("store")},
                          {"every", status.string("every_ms")},
                          {"keep", status.string("keep_ms")},
                          {"unencrypted", status.boolean("encrypted") ? "0" : "1"}};
    const Object wanted = cluster.wanted(kind.name, "");
    if (all.empty() || !wanted.has("passphrase") || wanted["store"] != all[""]["store"]) return all;
    const auto opened = open_backups(wanted);
    if (!opened && opened.error().code == Errc::Conflict) return all;
    all[""].values["passphrase"] = wanted["passphrase"];
    if (!opened)
        cluster.uncompared.insert(
            "backup: the passphrase, because this machine cannot read the store: " +
            shown(opened.error().context));
    return all;
}

Result<> find_backup_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (!change.changed.has("store")) {
        if (change.changed.has("unencrypted") || change.changed.has("passphrase"))
            obstacles.push_back({"store",
                                 "the passphrase and the encryption of a store cannot change. "
                                 "Put the old passphrase back, or name a new store"});
        return {};
    }
    const bool is_encrypted = (*change.wanted)["unencrypted"] != "1";
    if (is_encrypted && !change.wanted->has("passphrase"))
        obstacles.push_back({"store", "a new store needs a passphrase, or unencrypted = true"});
    else if (const auto opened = open_backups(*change.wanted);
             !opened && opened.error().code == Errc::Conflict)
        passes(opened, "store", obstacles);
    const Values check{{"op", "schedule"}, {"check", is_encrypted ? "encrypted" : "unencrypted"}};
    return add_obstacles(cluster.post("backup", check), obstacles);
}

Result<> store_backup(Cluster& cluster, const Change& change) {
    if (!change.wanted) return cluster.run("backup", "schedule", {{"off", "1"}});
    Values options = options_of(change);
    options.erase("passphrase");
    if (options.contains("store")) options["unencrypted"] = (*change.wanted)["unencrypted"];
    // NOLINTNEXTLINE(concurrency-mt-unsafe): one thread
    ::setenv("ASTERIAS_BACKUP_PASSPHRASE", (*change.wanted)["passphrase"].c_str(), 1);
    return cluster.run("backup", "schedule", options);
}

}  // namespace

std::string rule_of(const Object& object) {
    json::Object rule;
    for (const auto& [key, value] : object.values)
        rule.add(key, json::Raw{value.empty() ? "null" : std::string_view(value)});
    return std::move(rule).text();
}

Kind keyspace_kind() {
    return {.fields =
                {{"mode", Type::Text, "cp", Use::Changeable, {"cp", "ap", "sync", "async", "lazy"}},
                 {"copies", Type::Text, "auto"},
                 {"partitions", Type::Text, "1"},
                 {"bytes-max", Type::Size, "0"},
                 {"evict", Type::Flag, "0"},
                 policy_field(),
                 {"history", Type::Time, "0"},
                 {"history-bytes", Type::Size, "0"},
                 {"consistency", Type::Text, "default"},
                 {"conflicts", Type::Text, "latest", Use::Changeable, {"latest", "siblings"}},
                 {"unsynced-max", Type::Count, "0"},
                 {"lag-max", Type::Time},
                 {"move", Type::Flag, "0", Use::Hint}},
            .undone = {"bytes-max", "evict", "policy", "consistency"},
            .check = check_keyspace,
            .read = read_keyspaces,
            .find_obstacles = find_keyspace_obstacles,
            .store = store_keyspace,
            .remove = [](Cluster& cluster, const Change& change) {
                return cluster.run("keyspace", "drop", {{"name", change.name}, {"force", "1"}});
            }};
}

Kind redis_kind() {
    return {.fields = {{"mode", Type::Text, "cp", Use::Changeable, {"cp", "lazy"}},
                       {"lag-max", Type::Time},
                       {"bytes-max", Type::Size, "0"},
                       policy_field()},
            .undone = {"mode", "bytes-max", "policy"},
            .check = check_redis,
            .read = read_redis,
            .find_obstacles = find_redis_obstacles,
            .store = store_redis,
            .remove = store_redis};
}

Kind bucket_kind() {
    return {
        .fields =
            {{"versioning", Type::Text, "off", Use::Changeable, {"off", "enabled", "suspended"}},
             {"code", Type::Text, "copies"},
             {"policy", Type::Json, "{}"},
             {"public", Type::List},
             {"cors", Type::Json, "[]"},
             {"lifecycle", Type::Json, "[]"},
             {"notifications", Type::Json, "[]"},
             {"lock", Type::Json, "false"}},
        .refers = true,
        .undone = {"policy", "public", "cors", "lifecycle", "notifications"},
        .check = check_bucket,
        .read = read_buckets,
        .find_obstacles = find_bucket_obstacles,
        .store = store_bucket,
        .remove = send_name<api::FileDrop>};
}

Kind topic_kind() {
    std::vector<Field> fields{{"partitions", Type::Count, "1"},
                              {"from-keyspace", Type::Text, "", Use::Fixed}};
    for (const topic::SettingRow& row : topic::setting_rows())
        fields.push_back({std::string(row.name), Type::Text, std::string(row.default_value)});
    return {.fields = std::move(fields),
            .check = check_topic,
            .read = read_topics,
            .find_obstacles = find_topic_obstacles,
            .store = store_topic,
            .remove = send_name<api::TopicDelete>};
}

Kind proxy_kind() {
    return {.is_document = true,
            .check = check_rule,
            .read = read_rules,
            .find_obstacles = expect_valid_rule,
            .store = change_rule,
            .remove = change_rule};
}

Kind backup_kind() {
    return {.fields = {{"store"},
                       {"every", Type::Time},
                       {"keep", Type::Time},
                       {.name = "passphrase", .type = Type::Secret, .with = "store"},
                       {"unencrypted", Type::Flag, "0"}},
            .is_single = true,
            .check = check_backup,
            .read = read_backup,
            .find_obstacles = find_backup_obstacles,
            .store = store_backup,
            .remove = store_backup};
}

}  // namespace asterias::app::apply
