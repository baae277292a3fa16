#include "tool/kafka/compare.h"

#include <algorithm>

#include "base/hash.h"
#include "client/console/text.h"
#include "facet/topic_commands/limits.def"
#include "tool/kafka/limits.def"
#include "tool/kafka/target.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app::from_kafka {
namespace {

// Each of these partitions holds a page of the cluster's records in memory.
constexpr size_t kComparedAtOnce = 16;

// Reads one partition of the cluster along with the records that arrive from Kafka.
class Walk {
public:
    Walk(Target& target, Partition partition, Range range, bool is_compacted)
        : judge(is_compacted),
          target_(target),
          partition_(std::move(partition)),
          range_(range),
          page_{.next = range.start} {}

    int64_t end() const { return range_.end; }

    // Requires: the record lies before end().
    Result<> see(const records::Record& source) {
        TRY(pass_to(source.offset));
        const bool has_it = !page_.records.empty() && page_.records[0].offset == source.offset;
        if (has_it || source.offset >= range_.start)
            judge.see(&source, has_it ? &page_.records[0] : nullptr);
        if (has_it) page_.records.pop_front();
        return {};
    }

    // Judges the cluster's records before `offset`, which Kafka does not have.
    Result<> pass_to(int64_t offset) {
        for (;; page_.records.pop_front()) {
            while (page_.records.empty() && page_.next < range_.end)
                TRY(read_page());
            if (page_.records.empty() || page_.records[0].offset >= offset) return {};
            judge.see(nullptr, &page_.records[0]);
        }
    }

    RecordJudge judge;

private:
    // The cluster's retention may move the start meanwhile.
    Result<> read_page() {
        const int64_t from = page_.next;
        if (auto page = TRY(target_.read(partition_, from, topic_commands::kCountMax))) {
            page_ = std::move(*page);
        } else if (const auto topic = TRY(target_.describe(partition_.topic));
                   topic && partition_.index < std::ssize(topic->partitions)) {
            page_.next = range_.start = topic->partitions[partition_.index].start;
        }
        if (page_.next <= from) page_.next = range_.end;  // a transaction is open in the cluster
        return {};
    }

    Target& target_;
    const Partition partition_;
    Range range_;
    Page page_;
};

class Comparison {
public:
    Comparison(Job& job, Source& source, Reader& reader, Target& target)
        : job_(job), source_(source), reader_(reader), target_(target) {}

    Result<Compared> run() {
        const Survey survey = TRY(source_.survey([](const std::string&) { return true; }));
        for (const auto& [name, topic] : survey.topics)
            for (const Range& range : topic.partitions)
                offsets_ += static_cast<uint64_t>(range.end - range.start);
        for (const auto& [name, topic] : survey.topics)
            TRY(compare_topic(name, topic));
        TRY(compare_offsets());
        compared_.topics = survey.topics.size();
        return compared_;
    }

private:
    Result<> compare_topic(const std::string& name, const SourceTopic& source);
    Result<> compare_partitions(const std::vector<Partition>& partitions, bool is_compacted);
    Result<> read_all(std::map<Partition, Walk>& walks);
    void judge_ends(const Partition& partition, Range before, Range after, Range target);
    Result<> compare_offsets();

    Job& job_;
    Source& source_;
    Reader& reader_;
    Target& target_;
    Compared compared_;
    uint64_t offsets_ = 0;
    std::map<Partition, Range> expired_;  // the offsets at the start that only Kafka has
    Progress progress_{"comparing", 0};
};

Result<> Comparison::compare_topic(const std::string& name, const SourceTopic& source) {
    const auto target = TRY(target_.describe(name));
    if (!target || target->partitions.size() != source.partitions.size()) {
        job_.problems[{"topic", name}] =
            target ? "it has " + count_text(source.partitions.size(), "partition") +
                         " in Kafka, and " + std::to_string(target->partitions.size()) +
                         " in the cluster"
                   : "the cluster does not have it";
        return {};
    }
    bool is_compacted = false;
    for (const SourceSetting& setting : source.settings.value_or(SourceSettings())) {
        is_compacted |= setting.name == "cleanup.policy" && setting.value.contains("compact");
        const auto own = target->settings.find(setting.name);
        if (own != target->settings.end() && own->second != setting.value)
            job_.problems[{"setting", name + "/" + setting.name}] =
                "it is " + setting.value + " in Kafka, and " + own->second + " in the cluster";
    }
    std::vector<Partition> some;
    for (int32_t index = 0; index < std::ssize(source.partitions); ++index) {
        some.push_back({name, index});
        if (some.size() == kComparedAtOnce || index + 1 == std::ssize(source.partitions))
            TRY(compare_partitions(std::exchange(some, {}), is_compacted));
    }
    return {};
}

// Requires: the partitions belong to one topic.
Result<> Comparison::compare_partitions(const std::vector<Partition>& partitions,
                                        bool is_compacted) {
    const std::vector<Range> before = TRY(source_.ranges(partitions));
    std::vector<Range> own =
        TRY(target_.describe(partitions[0].topic)).value_or(TargetTopic()).partitions;
    own.resize(partitions.back().index + 1);
    std::map<Partition, Walk> walks;
    std::map<Partition, int64_t> starts;
    for (size_t i = 0; i < partitions.size(); ++i) {
        const Range target = own[partitions[i].index];
        const Range both{std::max(before[i].start, target.start),
                         std::min(before[i].end, target.end)};
        if (both.start >= both.end) continue;
        walks.try_emplace(partitions[i], target_, partitions[i], both, is_compacted);
        starts[partitions[i]] = both.start;
    }
    TRY(reader_.start(starts));
    TRY(read_all(walks));
    const std::vector<Range> after = TRY(source_.ranges(partitions));
    for (size_t i = 0; i < partitions.size(); ++i) {
        const Subject subject{"partition", name_of(partitions[i])};
        const Range target = own[partitions[i].index];
        judge_ends(partitions[i], before[i], after[i], target);
        const auto walk = walks.find(partitions[i]);
        if (walk == walks.end()) continue;
        const RecordJudge& judge = walk->second.judge;
        if (std::string text = judge.verdict(walk->second.end() == after[i].end); !text.empty())
            job_.problems[subject] = std::move(text);
        if (judge.has_overflowed())
            job_.left_out[{"keys", subject.name}] =
                "some records that only one side has were taken as compacted without a check "
                "(import-compared-keys-max)";
    }
    return {};
}

Result<> Comparison::read_all(std::map<Partition, Walk>& walks) {
    Clock::time_point heard_at = Clock::now();
    for (size_t unfinished = walks.size(); unfinished > 0;) {
        const auto event = TRY(reader_.next(milliseconds(100)));
        if (!event) {
            if (Clock::now() - heard_at <= job_.timeout) continue;
            return fail(Errc::Unavailable,
                        "Kafka sends no records of the topic " + walks.begin()->first.topic);
        }
        const Partition partition = *event->partition;
        Walk& walk = walks.at(partition);
        if (event->is_end || event->record.offset >= walk.end()) {
            reader_.stop(partition);
            TRY(walk.pass_to(walk.end()));
            --unfinished;
        } else {
            TRY(walk.see(event->record));
            ++compared_.records;
        }
        if (progress_.is_due())
            progress_.draw(compared_.records, offsets_, count_text(compared_.records, "record"));
        heard_at = Clock::now();
    }
    return {};
}

// Each side applies retention by itself, so the starts may differ.
void Comparison::judge_ends(const Partition& partition, Range before, Range after, Range target) {
    const Subject subject{"partition", name_of(partition)};
    const bool is_written = before.end != after.end;
    compared_.is_still_written |= is_written;
    if (target.end > after.end || (target.end < after.end && !is_written))
        job_.problems[subject] =
            "it ends at " + std::to_string(after.end) + " in Kafka, and at " +
            std::to_string(target.end) + " in the cluster" +
            (target.end < after.end ? ". The import is behind, or waits for an open transaction"
                                    : "");
    if (target.start <= after.start) return;
    expired_[partition] = {after.start, target.start};
    job_.left_out[subject] = "the cluster has deleted the offsets " + std::to_string(after.start) +
                             " to " + std::to_string(target.start - 1) + ", which Kafka still has";
}

Result<> Comparison::compare_offsets() {
    const auto no_settings = [](const std::string&) { return false; };
    const Offsets before = TRY(source_.survey(no_settings)).offsets;
    std::vector<Subscription> all;
    for (const auto& [subscription, offsets] : before)
        all.push_back(subscription);
    const auto present = TRY(target_.committed(all));
    Offsets after = TRY(source_.survey(no_settings)).offsets;
    compared_.is_still_written |= before != after;
    for (size_t i = 0; i < all.size(); ++i)
        for (const auto& [index, committed] : before.at(all[i])) {
            const int64_t offset = committed.offset;
            const std::string text = "the group is at " + std::to_string(offset) +
                                     " of partition " + std::to_string(index) + " in Kafka";
            const auto own = present[i].find(index);
            const auto expired = expired_.find({all[i].topic, index});
            if (expired != expired_.end() && offset >= expired->second.start &&
                offset < expired->second.end)
                job_.problems[subject_of(all[i])] = text + ", which the cluster has deleted";
            else if (own == present[i].end())
                job_.problems[subject_of(all[i])] = text + ", and has no offset in the cluster";
            else if (own->second != offset && !compared_.is_still_written)
                job_.problems[subject_of(all[i])] =
                    text + ", and at " + std::to_string(own->second) + " in the cluster";
        }
    return {};
}

}  // namespace

Result<Compared> compare(Job& job, Source& source, Reader& reader, Target& target) {
    return Comparison(job, source, reader, target).run();
}

void RecordJudge::see(const records::Record* source, const records::Record* target) {
    const records::Record& record = source ? *source : *target;
    const bool is_lone = !source || !target;
    const Lone lone{record.offset, source != nullptr};
    if (!difference_.empty()) return;
    if (!is_lone && *source != *target) {
        difference_ = "the records at the offset " + std::to_string(record.offset) + " differ";
    } else if (!is_compacted_) {
        if (is_lone) difference_ = text_of(lone);
    } else if (record.key) {  // Kafka's compaction removes the records without a key
        const uint64_t key = stable_hash(record.key->view());
        unexplained_.erase(key);
        if (!is_lone || !record.value) return;
        if (unexplained_.size() < kComparedKeysMax)
            unexplained_[key] = lone;
        else
            has_overflowed_ = true;
    }
}

std::string RecordJudge::verdict(bool has_seen_all) const {
    if (!difference_.empty() || !has_seen_all || unexplained_.empty()) return difference_;
    const auto offset_of = [](const auto& one) { return one.second.offset; };
    return text_of(std::ranges::min_element(unexplained_, {}, offset_of)->second);
}

std::string RecordJudge::text_of(Lone lone) {
    return std::string(lone.is_in_source ? "only Kafka" : "only the cluster") +
           " has the record at the offset " + std::to_string(lone.offset);
}

}  // namespace asterias::app::from_kafka
