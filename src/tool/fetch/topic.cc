// A topic gets the committed records at their offsets, as in an import from Kafka. Each partition
// stores how far it has come, so an interrupted run can be repeated.
#include "base/text.h"
#include "client/console/text.h"
#include "client/reply_map.h"
#include "core/catalogue/units.h"
#include "core/users/kafka.h"
#include "core/users/rules.h"
#include "edge/application/small_data.h"
#include "facet/consumer/records.h"
#include "facet/topic/records.h"
#include "facet/topic_commands/api.h"
#include "tool/fetch/fetch.h"
#include "tool/kafka/copier.h"
#include "tool/kafka/target.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"

namespace asterias::app::fetch {
namespace {

using edge_application::kRetentionSettings;
using topic::Part, topic::with_number;

constexpr size_t kRecordBytesAtOnce = 1024 * 1024;

// The keys of one saved partition (facet/topic/records.h).
struct SavedLog {
    Records records;
    uint64_t topic = 0;
    int32_t index = 0;

    std::string prefix(topic::Table table) const {
        return with_number(kv::key_of(table, topic), static_cast<uint64_t>(index), 2);
    }
    std::string key(Part part) const {
        return prefix(topic::Table::Small) + static_cast<char>(part);
    }
    std::string key(Part part, int64_t number) const {
        return with_number(key(part), static_cast<uint64_t>(number));
    }
    Result<topic::Head> head() const {
        return TRY(records.get_as<topic::Head>(key(Part::Head))).value_or(topic::Head());
    }
    Result<> for_each_entry(const std::function<Result<>(const topic::Entry&)>& visit) const {
        const auto with_offset = [&](std::string_view own, topic::Entry entry) {
            entry.last = static_cast<int64_t>(from_big_endian(own));
            return visit(entry);
        };
        return records.for_each<topic::Entry>(key(Part::Entry), with_offset);
    }
};

class TopicFetch {
public:
    explicit TopicFetch(const Job& job) : job_(job) {}

    Result<FetchOutcome> run() {
        TRY(job_.load({[](std::string_view name) { return name == "@topics"; }}));
        const auto listed = TRY(find_topic());
        if (!listed) return not_saved(job_, "topic");
        saved_ = listed->topic;
        origin_ = "restore " + job_.source.id() + " " + std::to_string(saved_.id);
        if (!job_.is_loaded) TRY(check_target());
        if (!job_.is_loaded && (job_.as != job_.name || !job_.saved_acls->empty()))
            TRY(check_acls());
        TRY(job_.load({[](std::string_view name) { return catalogue::unit_of(name) == "@topics"; },
                       {{kv::key_of(topic::Table::Small, saved_.id),
                         kv::key_of(topic::Table::Batch, saved_.id)}}}));
        TRY(read_decisions());
        const bool defines = !job_.is_dry_run && !job_.is_loaded;
        if (!job_.is_loaded && !saved_.source.empty() && job_.as == job_.name)
            TRY(job_.do_without(
                "the capture of keyspace " + saved_.source + ", which would have a gap", outcome_));
        if (defines && !job_.is_partial) {
            TRY(copy_partitions(true));
            outcome_ = {};
        }
        if (defines) TRY(define());
        TRY(copy_partitions(job_.is_dry_run));
        if (defines && job_.as == job_.name) TRY(copy_offsets());
        constexpr size_t kBatchesNamed = 5;
        if (!lost_.empty())
            outcome_.notes.push_back("the backup lacks the " + join_first(lost_, kBatchesNamed) +
                                     ". Try an earlier backup for them");
        std::ranges::move(lost_, std::back_inserter(outcome_.left_out));
        return std::move(outcome_);
    }

    Result<topic::Topic> wanted(std::vector<std::string>& notes) {
        saved_ = TRY(find_topic()).value().topic;
        topic::Topic made{job_.as,       0,           saved_.partitions, saved_.settings, 0,
                          saved_.source, saved_.owner};
        for (const std::string_view name : kRetentionSettings)
            if (const auto* value = topic::given_value(saved_.inherited, name);
                value && !topic::given_value(made.settings, name))
                TRY(topic::set(made.settings, name, *value));
        if (!TRY(has_expired_records())) return made;
        TRY(topic::set(made.settings, "retention.ms", "-1"));
        notes.push_back("the topic " + job_.as +
                        " has retention.ms=-1, because its saved retention would delete restored "
                        "records at once. Set it again with asterias topic alter");
        return made;
    }

private:
    Result<std::optional<topic::Listed>> find_topic() {
        const Records list = TRY(job_.source.records_of(kv::Facet::Topics));
        return list.get_as<topic::Listed>(kv::key_of(topic::Table::Name, job_.name));
    }

    Result<SavedLog> log_of(int32_t index) {
        return SavedLog{TRY(job_.source.records_of(saved_.group_of(index))), saved_.id, index};
    }

    // Sends a TOPIC.IMPORT, and returns the end of the partition.
    Result<int64_t> send(Link::Command command) {
        const resp::Value reply = TRY(job_.link.ask(std::move(command)));
        if (errors::is(reply, errors::Conflict))
            return fail(Errc::Conflict, "the topic " + job_.as +
                                            " has other records, and a restore replaces none. "
                                            "Restore beside it with --as NEW_NAME");
        if (reply.kind != resp::ValueKind::Integer) return refusal(reply);
        return reply.integer;
    }

    Result<> check_target() {
        const auto existing = TRY(from_kafka::Target(job_.link).describe(job_.as));
        if (!existing) return {};
        existing_partitions_ = static_cast<int32_t>(existing->partitions.size());
        for (int32_t index = 0; index < existing_partitions_; ++index)
            if (existing->partitions[index].end > 0)
                TRY(send(from_kafka::import_command({job_.as, index}, origin_)));
        if (existing_partitions_ <= saved_.partitions) return {};
        return fail(Errc::Conflict, "the topic " + job_.as +
                                        " has more partitions than the saved one. Restore beside "
                                        "it with --as NEW_NAME");
    }

    // Kafka's ACLs belong to names, so those of the original may not cover its copy. Any ACL keeps
    // guests out, and each denial is needed. Only an administrator can list them.
    Result<> check_acls() const {
        const HttpAnswer answer = TRY(job_.cluster->ask_http("GET", "/v1/admin/user?limit=1", ""));
        std::vector<users::Acl> of_original, of_copy;
        const auto add_if_covering = [](users::Acl acl, const std::string& topic, auto& all) {
            const std::string own = std::exchange(acl.name, "");
            const bool is_prefix = std::exchange(acl.is_prefix, false);
            if (acl.resource == users::Resource::Topic &&
                (is_prefix ? topic.starts_with(own) : own == topic || own == users::kEvery))
                all.push_back(std::move(acl));
        };
        const json::Value listed = json::parse_or_null(answer.body);
        for (const json::Value& line : listed.array("acls")) {
            const users::Acl acl = TRY(users::parse_acl(users::split_rules(line.text.view())));
            add_if_covering(acl, job_.name, of_original);
            add_if_covering(acl, job_.as, of_copy);
        }
        for (const users::Acl& acl : *job_.saved_acls)
            add_if_covering(acl, job_.name, of_original);
        for (const users::Acl& acl : of_original)
            if (of_copy.empty() || (acl.denies && std::ranges::count(of_copy, acl) == 0))
                return fail(
                    Errc::Conflict,
                    "nothing was changed: ACLs of Kafka protect the topic " + job_.name +
                        ", and would not protect its copy " + job_.as +
                        ". First give that name an ACL here, and each DENY of the original");
        return {};
    }

    // A transaction is committed when its coordinator says so, even if partitions lack its marker.
    Result<> read_decisions() {
        const Records coordinator = TRY(job_.source.records_of(kv::Facet::Consumers));
        const auto note = [this](std::string_view, const consumer::TransactionRecord& record) {
            if (record.stage == consumer::Stage::Committed && record.marking)
                committed_.emplace(record.marking->id, record.number);
            return Result<>();
        };
        return coordinator.for_each<consumer::TransactionRecord>(
            consumer::key_of(consumer::Table::Transaction), note);
    }

    Result<bool> is_committed(const SavedLog& log, const topic::Entry& entry) const {
        if (!entry.transaction) return true;
        if (TRY(log.records.get(log.key(Part::Aborted, *entry.transaction)))) return false;
        const auto producer =
            TRY(log.records.get_as<topic::Number>(log.key(Part::Open, *entry.transaction)));
        if (!producer) return true;
        const auto state =
            TRY(log.records.need<topic::ProducerState>(log.key(Part::Producer, producer->number)));
        return committed_.contains({producer->number, state.number});
    }

    // The cluster would otherwise delete old records as soon as they are restored.
    Result<bool> has_expired_records() {
        const topic::Policy policy = topic::policy_of(saved_.settings_in_effect());
        bool has_expired = false;
        for (int32_t index = 0; index < saved_.partitions && policy.limits_age(); ++index) {
            const SavedLog log = TRY(log_of(index));
            const int64_t start = TRY(log.head()).start;
            const int64_t oldest_kept_ms = job_.link.now_ms() - policy.retention_ms;
            TRY(log.for_each_entry([&](const topic::Entry& entry) {
                has_expired |= entry.last >= start && entry.time() < oldest_kept_ms;
                return Result<>();
            }));
        }
        return has_expired;
    }

    Result<> define() {
        const topic::Settings settings = TRY(wanted(outcome_.notes)).settings;
        if (!saved_.source.empty() && job_.as != job_.name)
            outcome_.notes.push_back("the topic " + job_.as +
                                     " does not record the changes of keyspace " + saved_.source);
        api::TopicCreate made{job_.as};
        if (existing_partitions_ < saved_.partitions) made.partitions = saved_.partitions;
        for (const topic::Setting& setting : settings)
            made.set.emplace_back(setting.name, setting.value);
        Link::Command command = made;
        if (existing_partitions_) command = api::TopicAlter{job_.as, made.partitions, made.set};
        if (command.size() > 2) TRY(job_.link.demand(std::move(command)));
        // This cluster may have defaults that the saved one did not have.
        const auto live = TRY(from_kafka::Target(job_.link).describe(job_.as));
        api::TopicAlter pin{job_.as};
        for (const std::string_view name : kRetentionSettings)
            if (const std::string own(name), value(topic::value_of(settings, name));
                live && live->settings.contains(own) && live->settings.at(own) != value)
                pin.set.emplace_back(own, value);
        if (!pin.set.empty()) TRY(job_.link.demand(pin));
        return {};
    }

    Result<> write(from_kafka::Chunk& chunk, int64_t to) {
        chunk.to = to;
        const size_t most = std::min(kRecordBytesAtOnce, job_.link.cluster().value_bytes_max / 2);
        for (from_kafka::ImportStep& step : steps_of(chunk, origin_, most))
            if (TRY(send(std::move(step.command))) != step.to)
                return fail(Errc::Conflict,
                            "another command also writes into the topic " + job_.as);
        chunk = {.partition = chunk.partition, .from = to, .start = chunk.start};
        chunk_bytes_ = 0;
        return {};
    }

    std::string place_of(const from_kafka::Chunk& chunk) const {
        return " of partition " + std::to_string(chunk.partition.index) +
               (job_.is_loaded ? " of " + job_.name : "");
    }

    // The limit may have been higher when the record was written.
    bool fits(const records::Record& record, records::Codec codec) const {
        const size_t most = job_.link.cluster().value_bytes_max;
        const size_t bytes = from_kafka::encoded_bytes(record);
        return bytes <= most / 2 || (bytes <= std::max<size_t>(most, kv::kUsualValueBytes) &&
                                     records::build_copy({&record, 1}, codec).size() <= most);
    }

    Result<> add_batch(const SavedLog& log, const topic::Entry& entry, from_kafka::Chunk& chunk) {
        const auto stored = TRY(log.records.get(
            with_number(log.prefix(topic::Table::Batch), static_cast<uint64_t>(entry.last))));
        if (!stored) {
            lost_.push_back("offsets " + std::to_string(entry.base()) + " to " +
                            std::to_string(entry.last) + place_of(chunk));
            return {};
        }
        const records::Head head = TRY(records::read_head(stored->view()));
        if (chunk.codec == records::Codec::None) chunk.codec = head.codec;
        BytesBuilder batch(stored->size());
        records::append_at(batch, stored->view(), entry.base());
        Result<> accepted;
        TRY(records::for_each_record(batch.take(), [&](const records::Record& record) {
            if (record.offset < chunk.start) return true;
            if (!fits(record, chunk.codec)) {
                if (accepted)
                    accepted = job_.do_without(
                        "the record " + std::to_string(record.offset) + place_of(chunk) +
                            ", which needs a higher value-bytes-max on all nodes",
                        outcome_);
                return true;
            }
            ++outcome_.count;
            outcome_.bytes += record.key.value_or(Bytes()).size();
            outcome_.bytes += record.value.value_or(Bytes()).size();
            if (record.offset < chunk.from) return true;
            chunk.records.push_back(record);
            chunk.has_append_time.push_back(head.has_append_time);
            chunk_bytes_ += from_kafka::encoded_bytes(record);
            return true;
        }));
        return accepted;
    }

    Result<> copy_partitions(bool only_reads) {
        lost_.clear();
        for (int32_t index = 0; index < saved_.partitions; ++index)
            TRY(copy_partition(index, only_reads));
        return {};
    }

    Result<> copy_partition(int32_t index, bool only_reads) {
        const SavedLog log = TRY(log_of(index));
        const topic::Head head = TRY(log.head());
        if (head.end == 0) return {};
        from_kafka::Chunk chunk{.partition = {job_.as, index}, .start = head.start};
        // A dry run reads each batch, as a run does that has nothing left to write.
        chunk.from =
            only_reads ? head.end : TRY(send(from_kafka::import_command(chunk.partition, origin_)));
        TRY(log.for_each_entry([&](const topic::Entry& entry) -> Result<> {
            if (entry.is_marker || entry.last < head.start) return {};
            if (!TRY(is_committed(log, entry))) return {};
            if (Result<> added = add_batch(log, entry, chunk); !added) return added;
            if (progress_.is_due())
                progress_.draw(index, saved_.partitions, count_text(outcome_.count, "record"));
            return chunk_bytes_ < kRecordBytesAtOnce ? Result<>() : write(chunk, entry.last + 1);
        }));
        return chunk.from < head.end ? write(chunk, head.end) : Result<>();
    }

    // A group that has an offset in the cluster keeps it, so a repeated run moves no group back.
    Result<> copy_offsets() {
        const Records coordinator = TRY(job_.source.records_of(kv::Facet::Consumers));
        std::vector<Link::Command> commits;
        const auto add = [&](std::string_view key, const consumer::OffsetRecord& record) {
            const consumer::Partition partition = consumer::partition_in(key);
            if (partition.topic != job_.name || !record.committed ||
                record.committed->topic_id != saved_.id || record.committed->offset < 0)
                return Result<>();
            const std::string index = std::to_string(partition.index) + ":";
            commits.push_back(
                api::TopicCommit{.topic = job_.as,
                                 .group = consumer::first_name_in(key),
                                 .cursor = index + std::to_string(record.committed->offset),
                                 .if_ = index + "-1",
                                 .metadata = record.committed->metadata});
            return Result<>();
        };
        TRY(coordinator.for_each<consumer::OffsetRecord>(consumer::key_of(consumer::Table::Offset),
                                                         add));
        const auto replies = TRY(from_kafka::ask_many(job_.link, commits));
        std::set<std::string> groups;
        for (size_t i = 0; i < replies.size(); ++i)
            if (replies[i].is_error() && groups.insert(commits[i][2]).second) {
                const std::string what =
                    "the offsets of the consumer group " + shown(commits[i][2]);
                outcome_.notes.push_back(
                    what + " are not restored: " + refusal(replies[i]).error().context);
                if (!errors::is(replies[i], errors::Conflict)) outcome_.left_out.push_back(what);
            }
        return {};
    }

    const Job& job_;
    topic::Topic saved_;
    std::string origin_;
    int32_t existing_partitions_ = 0;
    std::set<std::pair<int64_t, uint64_t>> committed_;  // producers, with their transactions
    std::vector<std::string> lost_;                     // the batches that the backup lacks
    size_t chunk_bytes_ = 0;
    Progress progress_{"restoring", 0};
    FetchOutcome outcome_;
};

}  // namespace

Result<FetchOutcome> fetch_topic(const Job& job) { return TopicFetch(job).run(); }

Result<topic::Topic> topic_to_restore(const Job& job, std::vector<std::string>& notes) {
    return TopicFetch(job).wanted(notes);
}

}  // namespace asterias::app::fetch
