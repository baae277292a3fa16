// asterias restore --app (ADR 0109).
// 1. All that the restore needs is read from the store and checked before the application stops.
// 2. The application stays paused until it is whole, and each run begins anew.
// 3. Each row of core/users/owners/parts.def that comes back has a member function of its name.
#include "core/users/application.h"

#include <cstdio>

#include <fmt/format.h>

#include "base/ascii.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "core/catalogue/applications.h"
#include "core/users/kafka.h"
#include "core/users/mqtt.h"
#include "core/users/owners/parts.h"
#include "core/users/owners/sql.h"
#include "core/users/rabbitmq.h"
#include "core/users/rules.h"
#include "edge/shared/api.h"
#include "facet/chunk/calls.h"
#include "facet/file/records.h"
#include "facet/file_commands/api.h"
#include "facet/names/api.h"
#include "facet/names/store.h"
#include "facet/queue/api.h"
#include "facet/queue/records.h"
#include "facet/route/api.h"
#include "facet/route/owner.h"
#include "facet/sql/servers.h"
#include "facet/topic/records.h"
#include "proto/http/url.h"
#include "service/fragment/status.h"
#include "tool/backup/backup_cluster.h"
#include "tool/fetch/bucket.h"
#include "tool/fetch/new_owners.h"
#include "tool/fetch/small_data.h"
#include "tool/fetch/sole_restore.h"
#include "tool/rdb/import.h"
#include "tool/restore/goals.h"
#include "tool/sql/rewind.h"
#include "wire/errors/kinds.h"

namespace asterias::app::fetch {
namespace {

using Sentences = std::vector<std::string>;
using users::Claim;

constexpr size_t kThingsNamed = 10;
constexpr uint64_t kGrowthDivisor = 10;  // an import may store a collection in a larger form
constexpr const char* kPassedOn = ", because another application now has that name";

// Between Prepare and Write, a node deletes the parts that are cleared.
enum class Stage : uint8_t { Check, Prepare, Write };

struct FeedState {
    bool history = false;
    REPLY_FIELDS(history)
};

class ApplicationRestore {
public:
    ApplicationRestore(const RestoreOptions& options, const Caller& caller, RecordSource& source,
                       BackupCluster& cluster)
        : options_(options), caller_(caller), source_(source), cluster_(cluster) {}

    Result<int> run();

private:
    Result<json::Value> ask(const char* method, const std::string& query,
                            const std::string& body = "") {
        const HttpAnswer answer =
            TRY(cluster_.ask_http(method, "/v1/app?name=" + as_ + query, body));
        if (answer.code == 200) return json::parse_or_null(answer.body);
        return fail(answer.code == 404 ? Errc::NotFound : Errc::Conflict, error_in(answer));
    }
    bool is_copy() const { return as_ != name_; }
    // Requires: in a copy, the name begins with that of the application.
    std::string renamed(const std::string& own) const {
        return is_copy() ? as_ + own.substr(name_.size()) : own;
    }
    Job job_for(const std::string& own) {
        return {.source = source_,
                .link = cluster_.link(),
                .name = own,
                .as = renamed(own),
                .is_loaded = true};
    }
    Result<> add(uint64_t& count, Result<FetchOutcome> fetched) {
        const FetchOutcome outcome = TRY(std::move(fetched));
        count += outcome.count;
        left_out_.insert(left_out_.end(), outcome.left_out.begin(), outcome.left_out.end());
        notes_.insert(notes_.end(), outcome.notes.begin(), outcome.notes.end());
        return {};
    }

    Sentences names_of(Claim::Kind kind) const;
    TakePart sender(Stage stage);
    SmallDataReader reader(Stage stage) { return {job_for(name_), sender(stage)}; }
    Result<> read_claims(Stage stage, Claim::Kind kind,
                         Result<> (SmallDataReader::*read)(const Claim&));

    Result<> find_in_cluster();
    Result<bool> is_paused_by_operator();
    void leave_names_of_others(users::Table saved, users::Application& owning);
    void note_restrictions(const users::User& user);
    Result<> check_denials();
    Result<> find_in_source();
    Result<> check_limits();
    Result<> choose_redis(bool with_limits);
    Result<> load();
    Result<> find_names();
    Result<> run_stage(Stage stage);
    Result<> check();
    Result<> write();
    std::string creation() const;
    void print();

    Result<> database(Stage stage);
    Result<std::string> rewind(sql::Rewind::Step step);
    Result<std::string> passed_outbox(const std::string& server);
    Result<> write_bookmarks();
    Result<> notifications(Stage stage);
    Result<> deliveries(Stage stage);
    Result<> files(Stage stage);
    Result<> buckets(Stage stage);
    Result<std::optional<chunk::Code>> code_for(const std::string& bucket);
    Result<int64_t> created_ms_of(const std::string& bucket);
    Result<> topics(Stage stage);
    Result<> check_topic(const std::string& name);
    Result<> groups(Stage stage);
    Result<> hosts(Stage stage);
    // A message needs its dead-letter exchange, so these two come back with their virtual host.
    Result<> queues(Stage) { return {}; }
    Result<> exchanges(Stage) { return {}; }
    Result<> etcd_keys(Stage stage) {
        return read_claims(stage, Claim::Kind::Etcd, &SmallDataReader::add_etcd_keys);
    }
    Result<> retained(Stage stage) {
        return read_claims(stage, Claim::Kind::Mqtt, &SmallDataReader::add_retained);
    }
    Result<> znodes(Stage stage) {
        return read_claims(stage, Claim::Kind::ZooKeeper, &SmallDataReader::add_znodes);
    }
    Result<> keys(Stage stage);

    const RestoreOptions& options_;
    const Caller& caller_;
    RecordSource& source_;
    BackupCluster& cluster_;
    const std::string name_ = options_.app, as_ = options_.as.empty() ? name_ : options_.as;
    users::Application saved_, live_;  // the latter has no database if the cluster lacks it
    bool is_new_ = false, has_own_groups_ = false, gets_topic_prefix_ = true;
    // The application waits for groups of its own, so it will be deleted before the real restore.
    bool rehearses_move_ = false;
    std::string rules_;          // the saved commands and limits of its user
    std::vector<Claim> claims_;  // all names that go back
    // These three have the saved names as their keys.
    std::map<std::string, BucketRestore> buckets_;
    std::map<std::string, std::string> codes_;
    std::map<std::string, edge_application::SmallData::Topic> topics_;
    std::map<std::string, std::string> deliveries_;  // the texts of the saved rules
    names::Directory names_;
    std::optional<SavedKeys> keys_;
    std::optional<NewOwners> new_owners_;
    std::optional<RestoredGoals> goals_;
    const std::string closure_ = "restore-" + std::to_string(cluster_.link().now_ms());
    int told_code_ = kDone;  // of a failure whose reason is printed already
    std::optional<sql::Rewind> rewind_;
    bool is_paused_ = false, stays_paused_ = false;
    Sentences left_out_, notes_;
    uint64_t files_ = 0, messages_ = 0, records_ = 0, znodes_ = 0;
};

Result<> ApplicationRestore::find_in_cluster() {
    auto listed = ask("GET", "");
    if (!listed && listed.error().code == Errc::NotFound) return {};
    const json::Value reply = TRY(std::move(listed));
    for (const json::Value& row : reply.array("applications")) {
        live_ = {.database = static_cast<uint16_t>(row.number("database")),
                 .has_sql = row.boolean("sql"),
                 .is_whole = row.number("databases") > 1};
        for (const json::Value& claim : row.array("names"))
            live_.names.push_back(claim.text.str());
        gets_topic_prefix_ = row.boolean("topic_prefix");
        has_own_groups_ = !row.string("keyspace").empty();
        is_paused_ = !row.boolean("enabled");
    }
    return {};
}

// After an interrupted restore, its mark says whether an operator had paused the application.
Result<bool> ApplicationRestore::is_paused_by_operator() {
    if (!is_paused_) return false;
    const std::string mark = edge_application::restore_mark_of(as_);
    const auto found = kv::from_reply<api::InstancePage<>>(
        TRY(cluster_.link().ask(api::ServiceFind{.id = mark, .all = true})));
    return found.instances.empty() || found.instances.front().port != 0;
}

// A name may have passed to this application since. What its former owner kept there stays away.
void ApplicationRestore::leave_names_of_others(users::Table saved, users::Application& owning) {
    for (const Claim& claim : users::further_claims(owning)) {
        const std::string text = describe(claim);
        if (std::ranges::count(saved_.names, text) ||
            !users::has_part(claim.kind, std::mem_fn(&users::Part::comes_back)))
            continue;
        saved.users[name_].application.names = {text, std::string(users::kNoTopicPrefix)};
        if (users::check_claims(saved)) {
            notes_.push_back(text + " goes back too, although " + as_ + " got that name later");
        } else {
            left_out_.push_back(text + ", because another application had data there then");
            std::erase(owning.names, text);
        }
    }
}

// A new login has all rights to its own data, of which the saved one may have lacked some.
void ApplicationRestore::note_restrictions(const users::User& user) {
    const auto carry = [this](auto permission) {
        if (std::exchange(permission.host, as_) == name_) rules_ += " " + describe(permission);
    };
    std::ranges::for_each(user.permissions, carry);
    std::ranges::for_each(user.topic_permissions, carry);
    for (const users::MqttRule& rule : user.selectors.front().topics)
        if (rule.access == users::kAny) rules_ += " " + describe(rule);
}

// Kafka's ACLs belong to the cluster, so another cluster may lack one that has protected a topic.
Result<> ApplicationRestore::check_denials() {
    std::set<users::Acl> lacking = new_owners_->saved.acls;
    std::erase_if(lacking, [this](const users::Acl& acl) {
        return !acl.denies || acl.resource != users::Resource::Topic ||
               std::ranges::none_of(std::views::keys(topics_), [&acl](const std::string& name) {
                   return acl.is_prefix ? name.starts_with(acl.name)
                                        : name == acl.name || acl.name == users::kEvery;
               });
    });
    if (lacking.empty() || source_.origin().cluster == cluster_.id()) return {};
    const HttpAnswer answer = TRY(cluster_.ask_http("GET", "/v1/admin/user?limit=1", ""));
    const json::Value listed = json::parse_or_null(answer.body);
    for (const json::Value& line : listed.array("acls"))
        lacking.erase(TRY(users::parse_acl(users::split_rules(line.text.view()))));
    for (const users::Acl& acl : lacking)
        left_out_.push_back("a DENY of Kafka for the topic " + acl.name +
                            ", which this cluster lacks. Create that ACL first");
    return {};
}

Result<> ApplicationRestore::find_in_source() {
    TRY(source_.load(
        {[](std::string_view name) { return name == "@files" || name == "@topics"; }}));
    users::Table users_then = TRY(source_.users());
    const users::Table& table = new_owners_.emplace(cluster_, std::move(users_then), name_).saved;
    if (table.users.contains(name_)) saved_ = table.users.at(name_).application;
    if (saved_.database == 0) return not_saved(job_for(name_), "application");
    const users::User& user = table.users.at(name_);
    rules_ = fmt::format("{} notify={} connections-max={} commands-per-second={}",
                         users::describe_commands(user.selectors.front()), saved_.events,
                         user.connections_max, user.commands_per_second);
    if (is_new_) note_restrictions(user);
    if (!is_new_ && saved_.is_whole && !live_.is_whole)
        return fail(Errc::Conflict,
                    "the saved application has 16 databases. Run asterias app set " + name_ +
                        " --upgrade first");
    users::Application owning = is_copy() ? users::Application() : is_new_ ? saved_ : live_;
    leave_names_of_others(table, owning);
    if (is_new_)
        gets_topic_prefix_ = TRY(ask("POST", creation() + "&dry_run=1")).boolean("topic_prefix");
    // In the backup or in the cluster, the topics with the prefix may be another application's.
    if (!gets_topic_prefix_ || !users::has_topic_prefix(saved_))
        owning.names.emplace_back(users::kNoTopicPrefix);
    for (const Claim& claim : users::further_claims(saved_)) {
        const bool comes_back = users::has_part(claim.kind, std::mem_fn(&users::Part::comes_back));
        if (!comes_back && users::has_part(claim.kind, [](const users::Part&) { return true; }))
            notes_.push_back("the data of " + describe(claim) + " stays as it is now");
        if (comes_back && !std::ranges::count(owning.names, describe(claim)))
            left_out_.push_back(describe(claim) + ", because " + as_ + " does not own that name");
    }
    const Records list = TRY(source_.records_of(kv::Facet::Topics));
    claims_ = users::claims_of(name_, owning);
    for (const Claim& claim : claims_) {
        if (claim.kind == Claim::Kind::Bucket)
            buckets_.try_emplace(claim.name, job_for(claim.name));
        const auto note = [&](std::string_view, const topic::Listed& listed) {
            if (claim.has(listed.topic.name)) topics_.try_emplace(listed.topic.name);
            return Result<>();
        };
        if (claim.kind == Claim::Kind::Topic)
            TRY(list.for_each<topic::Listed>(kv::key_of(topic::Table::Name, claim.name), note));
    }
    if (gets_topic_prefix_ || !users::has_topic_prefix(saved_)) return {};
    const auto note_lost = [this](std::string_view, const topic::Listed& listed) {
        if (!topics_.contains(listed.topic.name))
            left_out_.push_back("the topic " + listed.topic.name + ", because " + as_ +
                                " does not own that name");
        return Result<>();
    };
    const std::string prefix = kv::key_of(topic::Table::Name, users::topic_prefix_of(name_));
    return list.for_each<topic::Listed>(prefix, note_lost);
}

Result<> ApplicationRestore::load() {
    std::set<std::string, std::less<>> bulk;
    for (auto& [name, bucket] : buckets_)
        TRY(bucket.add_blobs(bulk));
    const Records list = TRY(source_.records_of(kv::Facet::Topics));
    for (const std::string& name : std::views::keys(topics_)) {
        const uint64_t id =
            TRY(list.need<topic::Listed>(kv::key_of(topic::Table::Name, name))).topic.id;
        bulk.insert({kv::key_of(topic::Table::Small, id), kv::key_of(topic::Table::Batch, id)});
    }
    // PostgreSQL has its own backups, and needs nothing of the keyspace of jobs.
    // The groups of another application may be confined to other machines than this one.
    const auto is_needed = [this](std::string_view name) {
        const kv::Facet facet = kv::facet_of(name);
        const auto named = catalogue::application_in(name);
        const uint16_t block = named ? named->block : kv::application_of(facet);
        if (block != 0 && block != block_of(saved_.database) && !kv::is_chunks(facet)) return false;
        return !name.starts_with('@') ||
               std::ranges::any_of(users::kParts, [&](const users::Part& part) {
                   return part.comes_back() && part.id != users::Part::Id::Sql &&
                          (!part.holder || !names_of(*part.holder).empty()) &&
                          users::is_among(part.covers, kv::row_of(facet).keyspace);
               });
    };
    return source_.load({is_needed, std::move(bulk)});
}

Sentences ApplicationRestore::names_of(Claim::Kind kind) const {
    Sentences names;
    for (const Claim& claim : claims_)
        if (claim.kind == kind) names.push_back(claim.name);
    return names;
}

TakePart ApplicationRestore::sender(Stage stage) {
    return [this, stage](const Bytes& part) -> Result<> {
        if (stage != Stage::Check) TRY(ask("POST", "&op=load", part.str()));
        return {};
    };
}

Result<> ApplicationRestore::read_claims(Stage stage, Claim::Kind kind,
                                         Result<> (SmallDataReader::*read)(const Claim&)) {
    if (stage == Stage::Prepare) return {};
    SmallDataReader data = reader(stage);
    for (const Claim& claim : claims_)
        if (claim.kind == kind) TRY((data.*read)(claim));
    if (stage == Stage::Write) znodes_ += data.znodes;
    return data.flush();
}

Result<> ApplicationRestore::keys(Stage stage) {
    if (stage == Stage::Prepare) return {};
    if (stage == Stage::Check) keys_.emplace(TRY(save_keys(source_, saved_, options_)));
    if (keys_->of_rings > 0)
        left_out_.push_back(count_text(keys_->of_rings, "collection") +
                            " in keyspaces of the mode ap");
    Link link = cluster_.link().twin();
    link.visit(live_.database);
    const Sentences problems = TRY(import_quietly(keys_->file, link, stage == Stage::Check));
    left_out_.insert(left_out_.end(), problems.begin(), problems.end());
    if (stage != Stage::Write || !keys_->has_memos) return {};
    SmallDataReader data = reader(stage);
    TRY(data.add_memos(saved_));
    TRY(data.flush());
    // A count waits until the writes of the mode `lazy` are on disk.
    for (const uint16_t number : std::views::keys(keys_->bytes)) {
        link.select(number);
        TRY(link.demand({"DBSIZE"}));
    }
    return {};
}

Result<> ApplicationRestore::hosts(Stage stage) {
    for (const std::string& host : names_of(Claim::Kind::Vhost)) {
        if (stage == Stage::Write) TRY(add(messages_, fetch_virtual_host(job_for(host))));
        if (stage != Stage::Check) continue;
        if (const uint64_t count = TRY(count_undelivered(job_for(host))))
            left_out_.push_back(count_text(count, "message") +
                                " in delayed exchanges or server-named queues");
    }
    return {};
}

Result<> ApplicationRestore::groups(Stage stage) {
    if (stage == Stage::Prepare) return {};
    SmallDataReader data = reader(stage);
    TRY(data.add_offsets(claims_));
    return data.flush();
}

// A capture of its own keys goes on after their restore. Other keys have not gone back.
Result<> ApplicationRestore::check_topic(const std::string& name) {
    Job job = job_for(name);
    job.is_dry_run = true;
    const FetchOutcome outcome = TRY(fetch_topic(job));
    std::ranges::copy(outcome.left_out, std::back_inserter(left_out_));
    auto& [wanted, cursor] = topics_[name];
    wanted = TRY(topic_to_restore(job, notes_));
    if (wanted.is_closed())
        left_out_.push_back("the rest of the topic " + name + ", which was being restored then");
    if (!wanted.source.empty() && !is_copy()) {
        const resp::Value page = TRY(cluster_.link().ask(api::feed_of_keyspace(wanted.source)));
        const Records list = TRY(source_.records_of(kv::Facet::Topics));
        if (wanted.owner != name_)
            cursor = TRY(list.get(kv::key_of(topic::Table::Cursor, name))).value_or(Bytes()).str();
        if (!page.is_error() && kv::from_reply<FeedState>(page).history) return {};
        left_out_.push_back("the capture of the topic " + name + ", because the keyspace " +
                            wanted.source + " keeps no history");
    }
    wanted.source = wanted.owner = "";
    return {};
}

// The topics are closed until they are whole, so their other users only wait.
Result<> ApplicationRestore::topics(Stage stage) {
    SmallDataReader data = reader(stage);
    for (auto [name, one] : topics_) {
        if (stage == Stage::Check) {
            TRY(check_topic(name));
            continue;
        }
        if (stage == Stage::Write) {
            TRY(add(records_, fetch_topic(job_for(name))));
        } else {
            one.wanted.source.clear();
            one.wanted.owner = closure_;
        }
        TRY(data.add_topic(std::move(one)));
    }
    return data.flush();
}

// Returns the saved code, unless the bucket has existed all the time, and so keeps its own.
Result<std::optional<chunk::Code>> ApplicationRestore::code_for(const std::string& bucket) {
    const Records names = TRY(source_.records_of(kv::Facet::Files));
    const auto saved =
        TRY(names.get_as<file::StoredBucket>(kv::key_of(file::Table::Bucket, bucket)));
    if (!saved) return std::nullopt;
    if (!is_copy() && TRY(created_ms_of(bucket)) == saved->shown.created_ms) return std::nullopt;
    return saved->code;
}

// Returns 0 if the cluster has no such bucket.
Result<int64_t> ApplicationRestore::created_ms_of(const std::string& bucket) {
    for (api::FileBuckets list;;) {
        const resp::Value page = TRY(cluster_.link().demand(list));
        if (page.items.empty()) return 0;
        for (const resp::Value& item : page.items) {
            const auto row = kv::from_reply<api::BucketRow>(item);
            if (row.name == bucket) return row.created_ms;
            list.after = row.name;
        }
    }
}

// The code comes before the files, so that they need no conversion.
Result<> ApplicationRestore::buckets(Stage stage) {
    for (const std::string& name : names_of(Claim::Kind::Bucket)) {
        if (stage == Stage::Write) TRY(reader(stage).add_bucket(name, nullptr));
        if (stage == Stage::Write && codes_.contains(name)) {
            const std::string refusal =
                TRY(cluster_.order("/v1/storage?op=set&bucket=" + renamed(name) +
                                   "&code=" + http::percent_encoded(codes_[name])));
            if (!refusal.empty()) return fail(Errc::Conflict, refusal);
        }
        if (stage != Stage::Check) continue;
        const auto code = TRY(code_for(name));
        if (!code) continue;
        if (fragment::check_nodes(*code, static_cast<int64_t>(TRY(cluster_.nodes()))))
            codes_[name] = text_of(*code);
        else
            left_out_.push_back("the code " + text_of(*code) + " of the bucket " + renamed(name) +
                                ", which needs more nodes");
    }
    return {};
}

Result<> ApplicationRestore::files(Stage stage) {
    const TakePart take = sender(stage);
    for (auto& [name, bucket] : buckets_) {
        if (stage == Stage::Check) TRY(add(files_, bucket.check(rehearses_move_)));
        if (stage == Stage::Write) TRY(add(files_, bucket.write(has_own_groups_, take)));
    }
    return {};
}

// With the rules come the other settings of its buckets.
Result<> ApplicationRestore::notifications(Stage stage) {
    if (stage == Stage::Prepare) return {};
    SmallDataReader data = reader(stage);
    for (const std::string& name : names_of(Claim::Kind::Bucket)) {
        const auto is_lost = [&](const file::EventTarget& target) -> Result<bool> {
            if (!TRY(new_owners_->have(target))) return false;
            left_out_.push_back("the notifications of " + name + " for " + target.name + kPassedOn);
            return true;
        };
        if (!is_new_) {
            const resp::Value now = TRY(cluster_.link().ask(api::FilePolicy{name}));
            if (now.is_error() && !errors::is(now, errors::NotFound)) return refusal(now);
            data.narrow_by(now.is_error() ? "" : now.text.str(), TRY(created_ms_of(name)));
        }
        TRY(data.add_bucket(name, is_lost));
        if (stage != Stage::Check) continue;
        for (const std::string& one : data.policy.revoked)
            notes_.push_back("the policy of the bucket " + name +
                             " does not get back this revoked grant: " + one);
        for (const std::string& one : data.policy.kept)
            notes_.push_back("the policy of the bucket " + name + " keeps this newer Deny: " + one);
    }
    if (!is_copy()) TRY(data.add_events(claims_));
    return data.flush();
}

// Keeps only the rules, and the instances that describe PostgreSQL.
Result<> ApplicationRestore::find_names() {
    const auto note = [this](std::string_view, const Bytes& stored) -> Result<> {
        names::Entry entry = TRY(names::decode_entry(stored));
        const auto* instance = std::get_if<names::Instance>(&entry);
        if (std::holds_alternative<names::Rule>(entry) ||
            (instance && instance->service.starts_with("sql/")))
            names_.apply(std::move(entry));
        return {};
    };
    const auto saved = source_.records_of(kv::Facet::Names);
    if (saved) return saved->for_each<Bytes>(kv::key_of(names::Store::Kind::Change), note);
    if (!is_copy()) left_out_.emplace_back("its deliveries, because the backup lacks @names");
    return {};
}

Result<> ApplicationRestore::deliveries(Stage stage) {
    if (is_copy() || stage == Stage::Prepare) return {};
    if (stage == Stage::Write) {
        for (const auto& [name, text] : deliveries_)
            TRY(cluster_.link().demand(api::ProxySet{"delivery", name, text}));
        return {};
    }
    const std::string prefix = route::key_of(route::Kind::Delivery, "");
    for (const auto& [key, rule] : names_.rules()) {
        std::string_view name = key;
        if (!take_prefix(name, prefix) ||
            !route::is_claimed(route::Kind::Delivery, name, *rule.text, claims_))
            continue;
        const std::string service = json::parse_or_null(*rule.text).string("service");
        if (TRY(new_owners_->have(Claim::Kind::Service, service)))
            left_out_.push_back("the delivery to the service " + service + kPassedOn);
        else
            deliveries_.emplace(name, *rule.text);
    }
    for (api::ProxyList list{"delivery"};;) {
        const resp::Value page = TRY(cluster_.link().demand(list));
        if (page.items.empty()) return {};
        for (const resp::Value& rule : page.items) {
            const std::string name = rule.items.at(0).text.str();
            list.after = name;
            if (route::is_claimed(route::Kind::Delivery, name, rule.items.at(1).text.view(),
                                  claims_)) {
                if (!deliveries_.contains(name))
                    notes_.push_back("the delivery " + name +
                                     " is newer, so the restore deletes it");
            } else if (deliveries_.erase(name) > 0) {
                left_out_.push_back("the delivery " + name + ", because another one has that name");
            }
        }
    }
}

Result<std::string> ApplicationRestore::rewind(sql::Rewind::Step step) {
    auto text = sql::rewind(*rewind_, step, caller_, notes_);
    if (text) return std::move(*text);
    told_code_ = text.error();
    return fail(Errc::Conflict, "");
}

// The user of a server may write to the targets of its outboxes, and read nothing there.
Result<std::string> ApplicationRestore::passed_outbox(const std::string& server) {
    const auto user = new_owners_->saved.users.find(users::sql_user_of(server));
    if (!live_.has_sql || user == new_owners_->saved.users.end()) return "";
    for (const users::Pattern& one : user->second.selectors.front().patterns)
        for (const bool is_topic : {false, true})
            if (one.access == users::kWrite &&
                TRY(new_owners_->have(file::EventTarget{is_topic, one.glob})))
                return "another application now has " + one.glob + ", the target of an outbox";
    return "";
}

Result<> ApplicationRestore::database(Stage stage) {
    using Step = sql::Rewind::Step;
    if (stage == Stage::Write && rewind_) {
        if (rewind_->owns_server) TRY(write_bookmarks());
        TRY(ask("POST", "&op=set&sql=1"));
    }
    if (stage != Stage::Check && rewind_)
        TRY(rewind(stage == Stage::Write ? Step::Start : Step::Stop));
    if (stage != Stage::Check || (!saved_.has_sql && !live_.has_sql)) return {};
    const stream::Moment* moment = source_.moment();
    const sql::Servers servers(names_);
    const sql::Server* server = saved_.has_sql ? servers.of_database(name_) : nullptr;
    std::string why =
        saved_.has_sql ? "only a scheduled backup can restore that" : "it had none at that time";
    for (size_t i = 0; server && moment && i < moment->wal.size(); ++i) {
        if (moment->wal[i].server != server->name) continue;
        rewind_ = {options_.link.access, moment->wal[i],
                   moment->label_ms,     as_,
                   live_.has_sql,        server->is_shared() ? name_ : ""};
        rewind_->databases = server->databases_of(name_);
        rewind_->is_rehearsal = options_.dry_run || (!left_out_.empty() && !options_.partial);
        why = TRY(passed_outbox(server->name));
        if (why.empty()) why = TRY(rewind(Step::Check));
    }
    if (why.empty()) return {};
    rewind_.reset();
    left_out_.push_back("its PostgreSQL database, because " + why);
    return {};
}

std::string ApplicationRestore::creation() const {
    Sentences names = saved_.names;
    std::erase(names, users::kNoTopicPrefix);
    return fmt::format("&op=create&paused=1&quota={}&script_timeout={}ms&host={}&names={}",
                       saved_.bytes_max, saved_.script_ms, saved_.host,
                       is_copy() ? "" : http::percent_encoded(join_text(names, ",")));
}

// An outbox would otherwise skip the rows that it has delivered since the moment.
Result<> ApplicationRestore::write_bookmarks() {
    const Records owner = TRY(source_.records_of(kv::Facet::Queues));
    const auto copy = [this](std::string_view key, const queue::Number&) -> Result<> {
        Job job = job_for(std::string(key.substr(1)));
        if (!sql::is_bookmark_of(rewind_->databases, job.name)) return {};
        for (const bool only_defines : {true, false}) {
            job.only_defines = only_defines;
            TRY(fetch_queue(job));
        }
        return {};
    };
    return owner.for_each<queue::Number>(
        key_of(queue::Kind::QueueName, sql::prefix_of(rewind_->end.server) + "outbox/"), copy);
}

Result<> ApplicationRestore::run_stage(Stage stage) {
    using Step = Result<> (ApplicationRestore::*)(Stage);
    // clang-format off
    constexpr Step kSteps[] = {
#define IF_Stays(name)
#define IF_Ends(name)
#define IF_Replaced(name) &ApplicationRestore::name,
#define IF_Compared(name) &ApplicationRestore::name,
#define PART(id, name, noun, holder, place, tally, pause, restore, ...) IF_##restore(name)
#define OF_CLUSTER(covers)
#include "core/users/owners/parts.def"
#undef PART
#undef OF_CLUSTER
    };
    // clang-format on
    for (size_t i = 0; i < std::size(kSteps); ++i)
        TRY((this->*kSteps[stage == Stage::Prepare ? i : std::size(kSteps) - 1 - i])(stage));
    return {};
}

Result<> ApplicationRestore::check() {
    TRY(find_in_source());
    TRY(check_denials());
    TRY(load());
    TRY(find_names());
    // This changes nothing, and is refused if the cluster takes no writes.
    TRY(cluster_.link().demand({"SET", "asterias-restore-" + source_.id(), "", "XX"}));
    TRY(ask("POST", "&op=clear&dry_run=1"));
    TRY(run_stage(Stage::Check));
    goals_.emplace(cluster_, options_, source_.origin());
    const Sentences obstacles = TRY(is_new_ ? goals_->plan("app:" + name_, "app:" + as_)
                                            : goals_->plan_shared("app:" + name_, "app:" + as_));
    if (!obstacles.empty())
        return fail(Errc::Conflict, "nothing was changed: " + obstacles.front());
    if (!is_new_) return check_limits();
    const json::Value plan = TRY(ask("POST", creation() + "&dry_run=1"));
    for (const json::Value& obstacle : plan.array("obstacles"))
        return fail(Errc::Conflict,
                    "the application " + as_ + " cannot be created: " + obstacle.text.str());
    return {};
}

Result<> ApplicationRestore::check_limits() {
    std::map<std::string, json::Value> choices;
    const json::Value reply = TRY(ask("GET", ""));
    for (const json::Value& application : reply.array("applications"))
        for (const json::Value& choice : application.array("redis"))
            choices[choice.string("db")] = choice;
    std::map<std::string, uint64_t> needed;
    for (const auto& [number, bytes] : keys_->bytes) {
        const std::string db =
            choices.contains(std::to_string(number)) ? std::to_string(number) : "all";
        const std::string policy = choices[db].string("policy");
        if (policy.starts_with("allkeys")) continue;
        const uint64_t kept = policy.starts_with("volatile") ? keys_->lasting_bytes[number] : bytes;
        needed[db] += kept + kept / kGrowthDivisor;
    }
    Sentences orders;
    for (const auto& [db, bytes] : needed)
        if (const uint64_t limit = choices[db].number("bytes_max"); limit && bytes > limit)
            orders.push_back(fmt::format("asterias app redis {} --db {} --bytes-max {}KiB", as_, db,
                                         bytes / 1024 + 1));
    if (orders.empty()) return {};
    return fail(Errc::Conflict,
                "nothing was changed, because the saved keys may not fit into the "
                "present size limits. First run " +
                    join_text(orders, ", and "));
}

// An application that exists keeps its present choices, as it keeps its quota. A new one gets its
// limits last, since a database may have been above its limit.
Result<> ApplicationRestore::choose_redis(bool with_limits) {
    for (const archive::Keyspace& saved : source_.settings()) {
        const auto own = catalogue::databases_in(saved.name);
        if (!own || own->name != name_) continue;
        std::string query =
            fmt::format("&op=redis&db={}&mode={}&bytes_max={}{}",
                        own->number ? std::to_string(*own->number) : "all",
                        saved.mode == "lazy" ? "lazy" : "cp", with_limits ? saved.bytes_max : 0,
                        with_limits && saved.evict ? "&policy=allkeys-lru" : "");
        for (const auto& [term, value] : saved.terms)
            if ((term == "policy" && with_limits) || (term == "lag_max" && saved.mode == "lazy"))
                query += fmt::format("&{}={}", term, http::percent_encoded(value));
        for (json::Value reply; !reply.boolean("done");)
            reply = TRY(ask("POST", query + "&id=" + reply.string("id")));
    }
    return {};
}

Result<> ApplicationRestore::write() {
    TRY(find_in_cluster());
    if (live_.database == 0)
        return fail(Errc::Conflict, "the application has been deleted meanwhile");
    if (is_new_)
        TRY(cluster_.link().demand(users::split_rules("ACL SETUSER " + as_ + " " + rules_)));
    if (is_new_) TRY(choose_redis(false));
    const std::string mark = edge_application::restore_mark_of(as_);
    TRY(cluster_.link().demand(
        api::ServiceRegister{mark, mark, "127.0.0.1", stays_paused_ ? "1" : "0"}));
    TRY(run_stage(Stage::Prepare));
    for (bool is_clear = false; !is_clear;)
        is_clear = TRY(ask("POST", "&op=clear&closure=" + closure_)).boolean("done");
    TRY(run_stage(Stage::Write));
    if (is_new_) TRY(choose_redis(true));
    TRY(goals_->finish());
    TRY(cluster_.link().demand(api::ServiceDeregister{mark, mark}));
    if (!is_new_ && !stays_paused_) TRY(ask("POST", "&op=set&paused=0"));
    return {};
}

void ApplicationRestore::print() {
    const uint64_t key_count = keys_->count;
    std::ranges::sort(left_out_);
    left_out_.erase(std::ranges::unique(left_out_).begin(), left_out_.end());
    std::ranges::move(source_.notes(), std::back_inserter(notes_));
    if (!left_out_.empty())
        notes_.push_back("this is left out: " + join_first(left_out_, kThingsNamed));
    if (is_new_ && !options_.dry_run)
        notes_.push_back(
            fmt::format("{0} is paused. To use it, run "
                        "asterias app set {0} --no-paused, and asterias app password {0} for its "
                        "variables",
                        as_));
    if (stays_paused_)
        notes_.push_back(fmt::format(
            "{0} was paused, and stays so until you run asterias app set {0} --no-paused", as_));
    for (const std::string& note : notes_)
        caller_.tell(note);
    if (caller_.json) {
        print_json(json::Object()
                       .add("id", source_.id())
                       .add("kind", "application")
                       .add("name", as_)
                       .add("dry_run", options_.dry_run)
                       .add("keys", key_count)
                       .add("messages", messages_)
                       .add("records", records_)
                       .add("files", files_)
                       .add("znodes", znodes_)
                       .add("sql", rewind_.has_value())
                       .add("left_out", json::Array::of(left_out_))
                       .add("notes", json::Array::of(notes_)));
        return;
    }
    const std::string what = fmt::format("the application {} from {}{}", as_, source_.title(),
                                         rewind_ ? " with its PostgreSQL database" : "");
    const std::string text =
        options_.dry_run
            ? "Would restore " + what + ". Nothing was changed."
            : fmt::format("Restored {}: {}, {}, {}, {} and {}.", what, count_text(key_count, "key"),
                          count_text(messages_, "message"), count_text(records_, "record"),
                          count_text(znodes_, "znode"), count_text(files_, "file"));
    std::puts(text.c_str());
}

Result<int> ApplicationRestore::run() {
    SoleRestore sole(cluster_.link(), caller_);
    if (!options_.dry_run) TRY(sole.begin(as_));
    TRY(find_in_cluster());
    stays_paused_ = TRY(is_paused_by_operator());
    is_new_ = live_.database == 0;
    if (is_copy() && !is_new_)
        return fail(Errc::Conflict,
                    "the application " + as_ +
                        " exists. Choose another name, or run asterias app delete " + as_ +
                        " first");
    const LiveGoals goals = TRY(cluster_.goals());
    if (const std::string why = goals.obstacle_to_copy("app:" + name_, "app:" + as_); !why.empty())
        return fail(Errc::Conflict, "nothing was changed: " + why);
    rehearses_move_ =
        options_.dry_run && !is_new_ && !has_own_groups_ && goals.by_name.contains("app:" + name_);
    if (!is_new_ && !options_.is_confirmed && !options_.dry_run)
        return fail(Errc::Conflict,
                    "this stops the application " + as_ +
                        " and replaces its present data; to do so, add --yes. With --as NAME, you "
                        "get a copy instead");
    const auto failure = [this](const Error& error) {
        return told_code_ != kDone ? Result<int>(told_code_) : std::unexpected(error);
    };
    if (const Result<> checked = check(); !checked) return failure(checked.error());
    if (!left_out_.empty() && !options_.partial)
        return fail(Errc::Conflict, "nothing was changed. This cannot be restored: " +
                                        join_first(left_out_, kThingsNamed) +
                                        ". To restore the rest, add --partial");
    if (!options_.dry_run) {
        TRY(goals_->begin());
        TRY(ask("POST", is_new_ ? creation() : "&op=set&paused=1"));
        if (const Result<> written = write(); !written) {
            caller_.tell(as_ + " is paused, and only partly restored. When the cause is fixed, " +
                         (is_copy() ? "delete it, and repeat this command"
                                    : "repeat this command, adding --yes") +
                         (source_.moment() ? ". The moment is --to '" + source_.id() + "'" : ""));
            return failure(written.error());
        }
    }
    print();
    return left_out_.empty() ? kDone : kCheckFailed;
}

}  // namespace
}  // namespace asterias::app::fetch

namespace asterias::app {

Result<int> restore_application(const RestoreOptions& options, const Caller& caller) {
    TRY(users::check_application_name(options.app));
    if (!options.as.empty()) TRY(users::check_application_name(options.as));
    // The newest moment may be one in the middle of an interrupted restore.
    if (options.to.empty() && options.id.empty() &&
        (options.as.empty() || options.as == options.app))
        return fail(
            Errc::InvalidArgument,
            "name the state to which the application goes back, with --to TIME or --id BACKUP");
    const auto source = TRY(fetch::open_records(options, caller));
    BackupCluster cluster(TRY_OR_EXIT(Link::open(options.link, caller)), options);
    auto code = fetch::ApplicationRestore(options, caller, *source, cluster).run();
    if (!code && code.error().code == Errc::NotFound)
        return caller.fail(kCheckFailed, code.error().context);
    return code;
}

}  // namespace asterias::app
