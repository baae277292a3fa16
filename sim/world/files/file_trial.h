// sim/world/files/file_trial.h: clients that upload, abandon, copy, rename, delete and download
// files through the streams of the gateways (`world trial=files`).
// Beside the rules of the ledger, this must hold:
// 1. A download returns the bytes of its object or fails, and no live object misses a chunk.
// 2. When all files are deleted at the end, no record and no chunk is left.
// 3. A restored moment has each of its objects with all chunks, and counts as a read of them.
// A second bucket has versions, locks and lifecycle rules (VersionClients).
// With `trial=fragments`, the codes of the buckets and the disks change too (FragmentAudit).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/time.h"
#include "edge/file/files.h"
#include "edge/file/upload.h"
#include "facet/file/versions.h"
#include "port/task.h"
#include "sim/world/cluster.h"
#include "sim/world/files/fragment_audit.h"
#include "sim/world/modes/trial.h"

namespace asterias::sim {

// The clients of a bucket with versions, object lock and lifecycle rules, whose day lasts one
// second. They judge by the simulator's own time:
// 1. A version can be read, with its bytes, until a client deletes it or a rule is due.
// 2. Neither a client nor a rule removes a version with a legal hold or a running retention.
// 3. A version whose deletion was acknowledged does not come back.
// 4. In the end, the rules have removed all versions but those with a legal hold.
// The times in 1 and 2 count while at most one clock has been wrong, and 4 while none has.
// The coroutines run on a node and end with its process. This object and `files` outlive them.
class VersionClients {
public:
    struct Reports {
        std::function<void(std::string)> breach;
        std::function<void(const file::Failure&)> failure;
        std::function<void(const char*)> site;
    };
    VersionClients(Cluster& cluster, Reports reports);

    // Each of these four returns true if it has reached its aim, and may be repeated until then.
    port::Task<bool> make_bucket(edge::Files& files);
    port::Task<bool> await_expiry(edge::Files& files);
    port::Task<bool> read_all(edge::Files& files);
    port::Task<bool> remove_bucket(edge::Files& files);
    // Makes one random request.
    port::Task<> act(edge::Files& files);

private:
    struct Stored {
        file::Path path;
        file::VersionId id;
        Bytes content;
        Duration began;
        Duration locked_until{};
        bool may_be_deleted = false, is_deleted = false;
    };

    port::Task<> put(edge::Files& files);
    port::Task<> hide(edge::Files& files);
    port::Task<> destroy(edge::Files& files, size_t place);
    port::Task<bool> read(edge::Files& files, size_t place);
    // Returns false if the content cannot be read now.
    port::Task<bool> check_content(edge::Files& files, Stored stored, file::Object object);
    void judge_absence(const Stored& stored);
    // Returns how many machines have had a wrong clock so far.
    size_t wrong_clocks();
    Duration offset_of(size_t machine) const;
    file::Path any_path();

    Cluster& cluster_;
    const Reports reports_;
    Prng prng_;
    Duration true_offset_{};  // of a right wall clock from the simulator's time
    std::set<size_t> wrong_machines_;
    std::vector<Stored> stored_;  // the versions whose commit was acknowledged
};

// What the clients of files have seen, and its judge.
// 1. A read finds a write that was not refused, and that began before the read ended.
// 2. It finds none that another acknowledged write had followed before the read began.
// 3. An acknowledged upload has one arrival, a refused one has none, and no upload has two.
struct FileLedger {
    struct Write {
        std::string key;
        std::string etag;  // of this upload alone, or empty for a removal
        Duration began{};
        std::optional<Duration> acknowledged{};
        bool is_refused = false;
    };
    struct Read {
        std::string key;
        std::string etag;  // empty if there was no object
        Duration began{}, ended{};
    };

    // The first breach. `arrivals` has the ETag of each message in the queue.
    std::optional<std::string> judge(const std::vector<std::string>& arrivals) const;

    std::vector<Write> writes;
    std::vector<Read> reads;
};

// The coroutines run on a node and end with its process. The trial and `files` outlive them.
class FileTrial final : public Trial {
public:
    FileTrial(Cluster& cluster, const WorldSpec& world);

    bool is_founded() override;
    void inspect(const Restored& moment, Duration earliest, Duration latest) override;

private:
    using Work = port::Task<> (FileTrial::*)(edge::Files&);

    node::KeyspaceChange creation() const override { return {}; }
    void step() override;
    void heal() override;
    std::string conclude() override;

    void launch(Work work);
    port::Task<> counted(Work work, edge::Files& files, uint64_t* busy);
    bool is_idle() const;
    // Launches `work` repeatedly until it sets has_succeeded_. Returns false on a timeout.
    bool succeeds(Work work);

    port::Task<> found(edge::Files& files);
    port::Task<> put(edge::Files& files);
    port::Task<> put_in_parts(edge::Files& files);
    port::Task<> abandon(edge::Files& files);
    port::Task<> copy(edge::Files& files);
    port::Task<> change_code(edge::Files& files);
    port::Task<> take_away(edge::Files& files);
    port::Task<> get(edge::Files& files);
    port::Task<> use_versions(edge::Files& files) { return versions_.act(files); }
    port::Task<> await_expiry(edge::Files& files);
    port::Task<> read_everything(edge::Files& files);
    port::Task<> delete_everything(edge::Files& files);
    // Downloads the file, or a random range of it. Returns false if the download fails.
    port::Task<bool> read(edge::Files& files, std::string key, bool is_whole);
    std::string judge_arrivals();
    std::string leftovers();
    bool has_fragments() const { return world_.trial == "fragments"; }
    void disturb_fragments();
    std::string await_repairs();

    std::string any_key(std::string_view folder);
    // Adds a write to the ledger, and returns its index.
    size_t begin_write(bool is_upload);
    template <typename T>
    void end_write(size_t place, const file::FileOutcome<T>& outcome);
    void note(const file::Failure& failure);

    FileLedger ledger_;
    VersionClients versions_;
    FragmentAudit audit_{cluster_, [this](std::string text) { breach(std::move(text)); }};
    std::map<std::string, Bytes> contents_;                   // by ETag
    std::map<std::pair<uint32_t, uint64_t>, uint64_t> busy_;  // by machine and boot
    bool has_succeeded_ = false, is_repaired_ = false;
};

}  // namespace asterias::sim
