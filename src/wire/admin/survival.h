// wire/admin/survival.h: how many more failures the data survives (GET /v1/why), and whether nodes
// or a disk may stop (GET /v1/may-stop).
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct Margin {
    int64_t failures = 0;  // in any choice; -1 if the harm is done already
    std::string limited_by{};
    JSON_FIELDS(failures, limited_by)
};

// All are absent unless the answer is known. The last two need nodes that name such a place.
struct Margins {
    std::optional<Margin> disks{}, nodes{}, zones{}, regions{};
    JSON_FIELDS(disks, nodes, zones, regions)
};

struct Survival {
    bool known = false;
    bool as_promised = false;  // never true unless `known` is
    Margins without_loss{}, without_outage{};
    std::vector<std::string> unknown{};  // why the answer is not known
    std::vector<std::string> reduced{};  // the data that survives less than it should
    // The data whose mode allows the loss of its latest writes, which the margins leave out.
    std::vector<std::string> may_lose_latest{};
    std::string summary{};
    JSON_FIELDS(known, as_promised, without_loss, without_outage, unknown, reduced, may_lose_latest,
                summary)
};

struct StopVerdict {
    bool may_stop = false;
    bool waiting_helps = true;
    std::vector<uint64_t> nodes{};  // that the question was about
    std::vector<std::string> obstacles{};
    std::vector<std::string> outages{};  // the data whose outage the question has allowed
    JSON_FIELDS(may_stop, waiting_helps, nodes, obstacles, outages)
};

}  // namespace asterias::admin
