#include "tool/fetch/protection.h"

#include "base/ascii.h"
#include "client/console/text.h"
#include "service/fragment/status.h"
#include "wire/json/document.h"
#include "wire/json/json.h"
#include "wire/json/writer.h"

namespace asterias::app::fetch {
namespace {

// These two IDs of statements tell a repeated restore how the interrupted one has begun.
constexpr std::string_view kClosedForFiles = "AsteriasRestoresFiles",
                           kClosedForVersions = "AsteriasRestoresVersions";

// The root of an account stands for the administrators.
std::string closing_policy(std::string_view id) {
    const auto denial =
        json::Object()
            .add("Sid", id)
            .add("Effect", "Deny")
            .add("NotPrincipal", json::Object().add("AWS", "arn:aws:iam::000000000000:root"))
            .add("Action", "s3:*")
            .add("Resource", "*");
    return json::Object()
        .add("Version", "2012-10-17")
        .add("Statement", json::Array().add(denial))
        .text();
}

std::string bucket_in(const std::string& path) { return path.substr(0, path.find('/')); }

bool has_settings(const file::StoredBucket& saved) {
    return saved.stamp || saved.code.data > 1 || saved.is_versioned() || saved.has_event_rules ||
           !saved.shown.arrivals.empty();
}

bool is_unused(const api::BucketRow& row) {
    return row.files == 0 && row.versioning == "off" && row.arrivals.empty() &&
           row.notifications.empty();
}

std::vector<json::Value> as_list(const json::Value& one_or_many) {
    return one_or_many.kind == json::Value::Kind::Array ? one_or_many.items
                                                        : std::vector{one_or_many};
}

// Some users may not read the keys that begin with `prefix`.
struct Denial {
    std::string prefix{};
    std::set<std::string> principals{};
    std::string exceptions{};  // the text of NotPrincipal and Condition

    bool covers(const Denial& other) const {
        return other.prefix.starts_with(prefix) &&
               (exceptions.empty() || exceptions == other.exceptions) &&
               (principals.contains("*") || (std::ranges::includes(principals, other.principals) &&
                                             principals.empty() == other.principals.empty()));
    }
};

Denial whom_it_denies(const json::Value& statement) {
    Denial denial;
    const json::Value& principal = statement["Principal"];
    for (const json::Value& one : as_list(principal.has("AWS") ? principal["AWS"] : principal))
        if (const std::string name = one.text.str(); !name.empty())
            denial.principals.insert(name.substr(name.rfind('/') + 1));
    for (const char* member : {"NotPrincipal", "Condition"})
        if (statement.has(member)) denial.exceptions += json::document_of(statement[member]);
    return denial;
}

std::vector<Denial> denials_in(std::string_view policy) {
    const auto reads = [](const json::Value& action) {
        const std::string text = lower_case(action.text.view());
        return text == "s3:getobject" ||
               (text.ends_with('*') &&
                std::string_view("s3:getobject").starts_with(text.substr(0, text.size() - 1)));
    };
    std::vector<Denial> all;
    for (const json::Value& one : as_list(json::parse_or_null(policy)["Statement"])) {
        if (one.string("Effect") != "Deny") continue;
        if (!one.has("NotAction") && std::ranges::none_of(as_list(one["Action"]), reads)) continue;
        const Denial whole = whom_it_denies(one);
        if (one.has("NotResource")) all.push_back(whole);
        for (const json::Value& resource : as_list(one["Resource"])) {
            const std::string text = resource.text.str();
            const size_t slash = text.find('/'), wildcard = text.find_first_of("*?$");
            if (wildcard < slash)
                all.push_back(whole);
            else if (slash != text.npos)
                all.emplace_back(whole).prefix = text.substr(0, wildcard).substr(slash + 1);
        }
    }
    return all;
}

// `target` is the policy that the bucket of the copy will have.
Result<> check_denials(const Job& job, std::string_view saved, std::string_view target) {
    const std::string from = job.name.substr(job.name.find('/') + 1),
                      to = job.as.substr(job.as.find('/') + 1);
    const std::vector<Denial> covered = denials_in(target);
    for (Denial& needed : denials_in(saved)) {
        const std::string denied = needed.prefix;
        const bool is_within = job.name.ends_with('/') && denied.starts_with(from);
        if (!is_within && !from.starts_with(denied)) continue;
        const std::string& copy = needed.prefix = is_within ? to + denied.substr(from.size()) : to;
        if (std::ranges::none_of(covered, [&](const Denial& one) { return one.covers(needed); }))
            return fail(Errc::Conflict,
                        "nothing was changed: the saved policy denies some users " +
                            shown(bucket_in(job.name) + "/" + denied + "*") +
                            ", and they could read " + shown(bucket_in(job.as) + "/" + copy) +
                            ". First deny them that name with asterias file policy");
    }
    return {};
}

Result<std::string> saved_policy_of(const Job& job, const file::StoredBucket& saved) {
    const Records names = TRY(job.source.records_of(kv::Facet::Files));
    const auto settings =
        TRY(names.get_as<file::Settings>(kv::key_of(file::Table::Documents, saved.id)));
    return std::string(settings.value_or(file::Settings()).text_of(file::Document::Kind::Policy));
}

}  // namespace

Protection::Protection(const Job& job, FetchOutcome& outcome)
    : job_(job),
      buckets_{job.source, job.link, bucket_in(job.name), bucket_in(job.as)},
      outcome_(outcome) {}

// A copy admits no other users, and has no object lock.
bool Protection::has_attributes(const file::Name& name) const {
    return sets_attributes_ &&
           (name.labels != 0 || (job_.as == job_.name && name.lock != file::Lock()));
}

void Protection::note(const file::Name& name) {
    with_attributes_ += has_attributes(name);
    locked_ += job_.as == job_.name && (name.lock.hold == file::LegalHold::On ||
                                        name.lock.retention.until_ms > job_.link.now_ms());
}

Result<> Protection::send(const Bytes& part) {
    const HttpAnswer answer = TRY(
        job_.cluster->ask_http("POST", "/v1/app?op=load&bucket=1&name=" + buckets_.as, part.str()));
    return answer.code == 200 ? Result<>() : fail(Errc::Conflict, error_in(answer));
}

// A user who may write files need not have the right to list the buckets.
Result<> Protection::find_live() {
    const std::string& name = buckets_.as;
    for (api::FileBuckets list; !live_;) {
        const resp::Value page = TRY(job_.link.ask(list));
        if (page.items.empty()) break;
        for (api::BucketRow& row : kv::rows_from_reply<api::BucketRow>(page)) {
            list.after = row.name;
            if (row.name == name) live_ = std::move(row);
        }
    }
    return {};
}

Result<> Protection::check_existing(const file::StoredBucket& saved, bool has_policy) {
    const api::BucketRow& live = live_.value();
    const bool is_saved = live.name == buckets_.name && live.created_ms == saved.shown.created_ms;
    if (!is_saved && !has_policy &&
        !denials_for(live.name, TRY(saved_policy_of(job_, saved))).empty())
        return fail(Errc::Conflict,
                    "nothing was changed: the policy of the saved bucket " + buckets_.name +
                        " denies access to some users, and the bucket " + live.name +
                        " has no policy. Give it one with asterias file policy, or restore into a "
                        "new bucket with --as");
    sets_locks_ = live.object_lock;
    if (locked_ == 0 || sets_locks_) return {};
    return job_.do_without("the locks of " + count_text(locked_, "file") + ", because the bucket " +
                               live.name + " has no object lock",
                           outcome_);
}

Result<> Protection::check_settings(const file::StoredBucket& saved) {
    if (!live_ && saved.code.data > 1) {
        const auto nodes = static_cast<int64_t>(TRY(job_.cluster->nodes()));
        if (fragment::check_nodes(saved.code, nodes))
            code_ = text_of(saved.code);
        else
            TRY(job_.do_without("the code " + text_of(saved.code) + ", which needs more nodes",
                                outcome_));
    }
    std::optional<NewOwners> owners;
    const auto is_lost = [&](const file::EventTarget& target) -> Result<bool> {
        if (!owners) owners.emplace(*job_.cluster, TRY(job_.source.users()), "");
        if (!TRY(owners->have(target))) return false;
        lost_targets_.insert(target.shown());
        TRY(job_.do_without("the notifications for " + target.name +
                                ", because another application now has that name",
                            outcome_));
        return true;
    };
    return write_settings(is_lost, [](const Bytes&) { return Result<>(); });
}

Result<> Protection::check(const file::StoredBucket& saved) {
    TRY(find_live());
    const resp::Value reply = TRY(job_.link.ask(api::FilePolicy{buckets_.as}));
    const std::string policy = reply.is_error() ? "" : reply.text.str();
    const bool is_whole = job_.name == buckets_.name + "/" && job_.as == buckets_.as + "/";
    const bool is_other =
        live_ && (live_->name != buckets_.name || live_->created_ms != saved.shown.created_ms);
    is_unfinished_ =
        policy == closing_policy(kClosedForFiles) || policy == closing_policy(kClosedForVersions);
    if (policy == closing_policy(kClosedForVersions) && !is_whole)
        return fail(Errc::Conflict, "the restore of the whole bucket " + buckets_.as +
                                        " is not finished. Repeat that command first");
    sets_settings_ =
        is_unfinished_ || (has_settings(saved) &&
                           (!live_ || (is_other && (is_whole || job_.as == job_.name) &&
                                       is_unused(*live_) && !reply.is_error() && policy.empty())));
    takes_versions_ =
        sets_settings_ && is_whole && (!live_ || policy == closing_policy(kClosedForVersions));
    if (live_ && !sets_settings_) TRY(check_existing(saved, !policy.empty()));
    if (job_.as != job_.name || is_other) {
        const std::string before = TRY(saved_policy_of(job_, saved));
        TRY(check_denials(job_, before, sets_settings_ ? before : policy));
    }
    if (const uint64_t older = saved.versioning.history.versions;
        is_whole && !takes_versions_ && live_ && older > live_->old_versions)
        TRY(job_.do_without(count_text(older - live_->old_versions, "older version") +
                                ", which only a new bucket can take. Name one with --as",
                            outcome_));
    if (!sets_settings_ && with_attributes_ == 0) return {};
    const Result<> allowed = send(members::encode(edge_application::SmallData()));
    if (allowed) return sets_settings_ ? check_settings(saved) : Result<>();
    if (allowed.error().code != Errc::Conflict) return allowed;
    if (sets_settings_)
        return fail(Errc::Conflict,
                    "nothing was changed, because the bucket " + buckets_.as +
                        " cannot get its saved settings: " + allowed.error().context);
    sets_attributes_ = false;
    return job_.do_without("the tags, ACLs and locks of " + count_text(with_attributes_, "file") +
                               " (" + allowed.error().context + ")",
                           outcome_);
}

Result<> Protection::write_settings(const SmallDataReader::IsLost& is_lost, const TakePart& take) {
    SmallDataReader reader(buckets_, take);
    reader.close_with(closing_policy(takes_versions_ ? kClosedForVersions : kClosedForFiles));
    return reader.add_bucket(buckets_.name, is_lost);
}

// A user who may write files need not have the right to create buckets.
Result<> Protection::begin() {
    const resp::Value created = TRY(job_.link.ask(api::FileCreate{buckets_.as}));
    if (!sets_settings_) return {};
    if (created.is_error()) return refusal(created);
    if (!code_.empty()) {
        const std::string refused = TRY(job_.cluster->order(
            "/v1/storage?op=set&bucket=" + buckets_.as + "&code=" + percent_encoded(code_)));
        if (!refused.empty()) return fail(Errc::Conflict, refused);
    }
    return write_settings(nullptr, std::bind_front(&Protection::send, this));
}

Result<> Protection::apply(const std::vector<std::pair<std::string, file::Name>>& files) {
    using Step = file::Reinstate::Step;
    const Records names = TRY(job_.source.records_of(kv::Facet::Files));
    edge_application::SmallData part;
    part.versions.bucket = buckets_.as;
    for (const auto& [path, saved] : files) {
        if (!has_attributes(saved)) continue;
        const auto live =
            kv::from_reply<api::FileDetails>(TRY(job_.link.demand(api::FileInfo{path})));
        if (live.etag != saved.entry.etag) continue;  // a client has replaced the file
        const file::VersionId id = file::version_in(live.version_id.value_or("null")).value_or(0);
        Step step{
            Step::Kind::Keep,
            path.substr(buckets_.as.size() + 1),
            {.entry = {.bytes = live.bytes, .modified_ms = live.modified_ms, .etag = live.etag},
             .sequence = id == file::kNullVersion ? 0 : id,
             .has_id = id != file::kNullVersion}};
        if (saved.labels != 0)
            step.labels =
                TRY(names.need<file::Labels>(kv::key_of(file::Table::Labels, saved.labels)));
        if (job_.as != job_.name) step.labels.acl.clear();
        if (job_.as == job_.name && sets_locks_) step.name.lock = saved.lock;
        part.versions.steps.push_back(std::move(step));
    }
    return part.versions.steps.empty() ? Result<>() : send(members::encode(part));
}

Result<> Protection::finish() {
    if (!sets_settings_) return {};
    const auto is_lost = [this](const file::EventTarget& target) -> Result<bool> {
        return lost_targets_.contains(target.shown());
    };
    return write_settings(is_lost, std::bind_front(&Protection::send, this));
}

}  // namespace asterias::app::fetch
