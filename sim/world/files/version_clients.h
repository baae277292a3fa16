// sim/world/files/version_clients.h: the clients of a bucket with versions, object lock and
// lifecycle rules, whose day lasts one second. They judge by the simulator's own time:
// 1. A version can be read, with its bytes, until a client deletes it or a rule is due.
// 2. Neither a client nor a rule removes a version with a legal hold or a running retention.
// 3. A version whose deletion was acknowledged does not come back.
// 4. In the end, the rules have removed all versions but those with a legal hold.
// The times in 1 and 2 count while at most one clock has been wrong, and 4 while none has.
#pragma once

#include <functional>
#include <set>

#include "edge/file/files.h"
#include "facet/file/versions.h"
#include "port/task.h"
#include "sim/world/cluster.h"

namespace asterias::sim {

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

}  // namespace asterias::sim
