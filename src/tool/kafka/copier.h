// tool/kafka/copier.h: copies the topics and the committed offsets of Kafka, and follows them.
// 1. Each partition goes on at the end that it has in the cluster. Before that, its last records
//    are compared with Kafka's, which reveals a topic that was deleted and created again.
// 2. A survey of Kafka finds new topics and partitions, deleted records, and committed offsets.
// 3. A committed offset is cut to the end of the copy, so that no consumer is out of range.
//
// Errors: those of Source, Target and Writer. After kEndMoved, a new Copier can resume.
// Threading: one thread. What CopierParts refers to must outlive the Copier.
#pragma once

#include "tool/kafka/groups.h"
#include "tool/kafka/writer.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app::from_kafka {

struct Copied {
    uint64_t topics = 0, groups = 0;
    uint64_t records = 0, bytes = 0;  // of this run; the bytes are about those before compression
    int64_t lag = 0;                  // the offsets that Kafka had at the end, and the cluster not
    bool has_caught_up = false;       // the cluster has all that Kafka had at the stop
    bool is_still_written = false;    // Kafka has received records or commits since the stop
};

class Copier {
public:
    struct CopierParts {
        Job& job;
        Source& source;
        Reader& reader;
        Target& target;
        Writer& writer;
        Copied& copied;
    };
    explicit Copier(const CopierParts& parts) : parts_(parts), groups_(parts.target, parts.job) {}

    // With `follows`, it returns only after is_stop_asked().
    Result<> run(bool follows);

private:
    // One partition.
    struct Track {
        Chunk chunk{};  // what was read, and not given to the Writer yet
        int64_t source_end = 0;
        int64_t goal = 0;                    // catch_up() waits for this offset
        int64_t written_start = 0;           // the start that the cluster has, or is going to get
        std::map<int64_t, uint64_t> tail{};  // the digests of the cluster's last records, by offset
        bool is_at_end = false, is_due = false;
    };
    struct KnownTopic {
        size_t partitions = 0;
        SourceSettings settings{};
    };

    Result<> follow();
    // Copies up to the ends of the last survey. Returns false after a stop if `may_stop`, or if
    // open transactions hold records back.
    Result<bool> catch_up(bool may_stop);
    Result<> finish();

    Result<> survey(bool reads_all_settings);
    void drop_deleted(const Survey& found);
    Result<> adopt(const std::string& name, const SourceTopic& source,
                   std::map<Partition, int64_t>& starts);
    // Returns the offset at which to read Kafka.
    Result<int64_t> attach(const Partition& partition, Range source, Range target);
    Result<> commit_offsets(bool renews);

    // Reads for a moment, and hands the records to the Writer.
    Result<> step();
    Result<size_t> take(Reader::Event event);
    void mark_due(Track& track);
    Result<> flush();
    int64_t lag() const;
    void show(Progress& progress) const;

    const CopierParts parts_;
    GroupCopier groups_;
    std::map<std::string, KnownTopic> topics_;
    std::map<Partition, Track> tracks_;
    std::vector<Track*> due_;  // the tracks whose chunks have to be written
    Offsets offsets_;          // of the last survey
    bool has_changed_ = true;  // the last survey found other ends or offsets than the one before
    Clock::time_point surveyed_at_;
    Duration survey_time_{};
};

}  // namespace asterias::app::from_kafka
