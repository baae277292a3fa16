#include "app/server/machine/descriptors.h"

#include <algorithm>
#include <sys/resource.h>

namespace asterias::app {

uint64_t descriptors_allowed() {
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    return files.rlim_max;
}

ConnectionLimits connection_limits(const config::Settings& settings) {
    const size_t shards = settings.shards;
    const rlim_t wanted = 32768 * std::max<size_t>(shards, 2);
    constexpr size_t kEngineFiles = 2048, kJournalFilesOfShard = 8;
    const size_t files_max = kEngineFiles + kJournalFilesOfShard * shards;
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    if (files.rlim_cur < wanted) {
        files.rlim_cur = std::min(files.rlim_max, wanted);
        ::setrlimit(RLIMIT_NOFILE, &files);
        ::getrlimit(RLIMIT_NOFILE, &files);
    }
    const auto all = static_cast<size_t>(std::min(files.rlim_cur, wanted));
    const size_t each = (all - std::min(all / 2, files_max)) / shards;
    const size_t handshakes = std::min(settings.tls_handshakes_max, each / 8 + 1);
    // A node without TLS keeps none free for them. If it is secured while it runs, they share.
    const size_t kept = settings.tls_cert.empty() && !settings.secure ? 1 : handshakes;
    const size_t resp = std::clamp<size_t>(settings.gateway.connections_max, 1,
                                           std::max(each * 3 / 4, kept + 1) - kept);
    // HTTP has what the Redis port leaves. The last eighth is for other nodes.
    const size_t left = std::max(each * 7 / 8, resp + kept + 2) - resp - kept;
    const size_t closing = std::min<size_t>(left / 2, 1024);
    return {each,           resp,    handshakes,
            left - closing, closing, std::min(settings.gateway.connections_max, resp * shards)};
}

// Else the first to hear of it would be the clients that are turned away.
void tell_fewer_clients(const config::Settings& settings, const ConnectionLimits& limits, Log log) {
    if (limits.clients == settings.gateway.connections_max) return;
    log.warn("maxclients is " + std::to_string(limits.clients) + ", not " +
             std::to_string(settings.gateway.connections_max) +
             ", because the process may not open more files. Raise its limit (ulimit -Hn).");
}

}  // namespace asterias::app
