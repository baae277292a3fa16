// wire/admin/site.h: the role of a site, and how far its standby is (/v1/site).
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct SitePeer {
    std::vector<std::string> addresses{};
    bool answers = false;
    // These two are from its last answer.
    std::optional<std::string> phase{};
    std::optional<uint64_t> silent_ms{};
    std::optional<std::string> error{};
    JSON_FIELDS(addresses, answers, phase, silent_ms, error)
};

struct Site {
    std::string role{};   // primary, standby or fenced
    std::string phase{};  // site::word_of()
    uint64_t epoch = 0;
    bool invites = false;  // a token waits for its standby
    bool wants_switch = false;
    std::optional<std::string> switch_failure{};  // why the last planned switch was called off
    std::optional<std::string> waits_for{};       // the last error of the present step
    bool peer_may_write = false;
    bool lacks_schedule = false;  // only the other site has a schedule of backups
    std::optional<SitePeer> peer{};
    // The rest describes the standby of the pair, at either site.
    std::optional<int64_t> lag_ms{}, moment_ms{};  // missing before the first moment
    uint64_t groups_to_copy = 0, copied_bytes = 0;
    bool diverged = false;  // it has writes that the primary lacks, and has stopped following
    JSON_FIELDS(role, phase, epoch, invites, wants_switch, switch_failure, waits_for,
                peer_may_write, lacks_schedule, peer, lag_ms, moment_ms, groups_to_copy,
                copied_bytes, diverged)
};

}  // namespace asterias::admin
