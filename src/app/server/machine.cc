#include "app/server/machine.h"

#include <algorithm>
#include <filesystem>
#include <sched.h>
#include <sstream>
#include <sys/resource.h>
#include <unistd.h>

#include "app/config/identity_file.h"
#include "app/config/memory.h"
#include "app/server/limits.def"

namespace asterias::app {
namespace {

constexpr uint64_t kMiB = 1024 * 1024;
constexpr uint64_t kDiskBytesMin = 512 * kMiB;
constexpr uint64_t kSmallDisk = 2048 * kMiB;
constexpr uint64_t kSegmentMin = 8 * kMiB;

constexpr uint64_t kMemoryOfShard = uint64_t{1} << 30, kDiskOfShard = uint64_t{2} << 30;
constexpr uint64_t kDescriptorsOfShard = 4096;

uint64_t cores_by_affinity() {
    cpu_set_t set;
    // The call fails on a machine with more cores than the set holds.
    if (::sched_getaffinity(0, sizeof set, &set) != 0)
        return static_cast<uint64_t>(std::max(::sysconf(_SC_NPROCESSORS_ONLN), 1L));
    return static_cast<uint64_t>(CPU_COUNT(&set));
}

}  // namespace

uint64_t descriptors_allowed() {
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    return files.rlim_max;
}

ConnectionLimits connection_limits(const config::Settings& settings) {
    const size_t shards = settings.shards;
    const rlim_t wanted = 32768 * std::max<size_t>(shards, 2);
    constexpr size_t kEngineFiles = 2048, kJournalFilesOfShard = 8, kTablesLeast = 40;
    const size_t files_max = kEngineFiles + kJournalFilesOfShard * shards;
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    if (files.rlim_cur < wanted) {
        files.rlim_cur = std::min(files.rlim_max, wanted);
        ::setrlimit(RLIMIT_NOFILE, &files);
        ::getrlimit(RLIMIT_NOFILE, &files);
    }
    const auto all = static_cast<size_t>(std::min(files.rlim_cur, wanted));
    const size_t for_files = std::min(all / 2, files_max), each = (all - for_files) / shards;
    const size_t for_engines = for_files - std::min(for_files, kJournalFilesOfShard * shards);
    const size_t handshakes = std::min(settings.tls_handshakes_max, each / 8 + 1);
    // A node without TLS keeps none free for them. If it is secured while it runs, they share.
    const size_t kept = settings.tls_cert.empty() && !settings.secure ? 1 : handshakes;
    const size_t resp = std::clamp<size_t>(settings.gateway.connections_max, 1,
                                           std::max(each * 3 / 4, kept + 1) - kept);
    // HTTP has what the Redis port leaves. The last eighth is for other nodes.
    const size_t left = std::max(each * 7 / 8, resp + kept + 2) - resp - kept;
    const size_t closing = std::min<size_t>(left / 2, 1024);
    return {each,
            resp,
            handshakes,
            left - closing,
            closing,
            std::min(settings.gateway.connections_max, resp * shards),
            std::max(for_engines / 2, kTablesLeast)};
}

// Else the first to hear of it would be the clients that are turned away.
void tell_fewer_clients(const config::Settings& settings, const ConnectionLimits& limits, Log log) {
    if (limits.clients == settings.gateway.connections_max) return;
    log.warn("maxclients is " + std::to_string(limits.clients) + ", not " +
             std::to_string(settings.gateway.connections_max) +
             ", because the process may not open more files. Raise its limit (ulimit -Hn).");
}

std::optional<uint64_t> disk_capacity(const std::string& directory) {
    std::error_code error;
    std::filesystem::path path = std::filesystem::absolute(directory, error);
    while (!error && !std::filesystem::exists(path, error) && path.has_relative_path())
        path = path.parent_path();
    const auto space = std::filesystem::space(path, error);
    if (error) return std::nullopt;
    return space.capacity;
}

std::string disk_too_small(const std::string& directory, std::optional<uint64_t> capacity) {
    // A file system keeps some of its disk for itself: one of 512 MiB offers a little less.
    if (!capacity || *capacity + *capacity / 8 >= kDiskBytesMin) return "";
    return "the file system of " + directory + " has " + std::to_string(*capacity / kMiB) +
           " MiB, but a node needs " + std::to_string(kDiskBytesMin / kMiB) +
           " MiB, because its journal and the compactions of its engine take part of the space. "
           "Choose a directory on a larger file system with --data.";
}

void fit_to_disk(node::Options& options, uint64_t capacity, size_t shards) {
    const uint64_t segment = capacity / 64 / std::max<size_t>(shards, 1) / kMiB * kMiB;
    options.journal_segment_bytes =
        std::min(options.journal_segment_bytes, std::max(segment, kSegmentMin));
    // The engine takes it in one batch, which goes into one table. The compaction of these tables
    // must fit into the reserve, so a batch is no larger than a memtable (sizes_for).
    options.replica_unwritten_bytes_max =
        std::min<size_t>(options.replica_unwritten_bytes_max, capacity / 160);
    options.stream_retained_bytes_max = std::min(options.stream_retained_bytes_max, capacity / 10);
    options.log_budget.disk_bytes = capacity / 8;
    if (capacity >= kSmallDisk) return;
    options.journal_flush_bytes = std::min(options.journal_flush_bytes, capacity / 8);
    options.log_retained_bytes_max = std::min(options.log_retained_bytes_max, capacity / 16);
}

uint64_t cores_allowed(const ReadFile& read, uint64_t cores) {
    for (const ControlGroup& group : control_groups(read, "cpu")) {
        const auto text = [&](const char* file) {
            return read(group.directory + file).value_or("");
        };
        // Reads the quota, which may be "max" or -1, and the period. Both are in microseconds.
        std::istringstream words(group.is_version_2 ? text("/cpu.max")
                                                    : text("/cpu.cfs_quota_us") + " " +
                                                          text("/cpu.cfs_period_us"));
        if (int64_t quota = 0, period = 0; words >> quota >> period && quota > 0 && period > 0)
            cores = std::min(cores, static_cast<uint64_t>(quota / period));
    }
    return std::max<uint64_t>(cores, 1);
}

uint32_t shards_for(const Machine& machine) {
    // Accepts an eighth less, because memory and disks are smaller than their nominal size.
    const auto fit = [](uint64_t bytes, uint64_t each) { return bytes / (each - each / 8); };
    const uint64_t least = std::min({machine.cores, fit(machine.memory_bytes, kMemoryOfShard),
                                     fit(machine.disk_bytes, kDiskOfShard),
                                     machine.descriptors / kDescriptorsOfShard});
    return static_cast<uint32_t>(std::clamp<uint64_t>(least, 1, kDefaultShardsMax));
}

uint32_t default_shards(const std::string& directory, uint64_t memory) {
    if (const auto identity = identity_in(directory)) return identity->shards;
    return shards_for({.cores = cores_allowed(read_system_file, cores_by_affinity()),
                       .memory_bytes = memory,
                       .disk_bytes = disk_capacity(directory).value_or(UINT64_MAX),
                       .descriptors = descriptors_allowed()});
}

}  // namespace asterias::app
