// service/sharing/providers.h: the peers that a download may try next. When no peer is left, more
// are looked up in the DHT, with backoff. Threading: one shard.
#pragma once

#include <memory>
#include <optional>

#include "base/backoff.h"
#include "service/sharing/context.h"

namespace asterias::sharing {

class Providers {
public:
    Providers(Context& context, std::string_view id)
        : context_(context), position_(position_of(id)) {}

    void add(const peer::Members& members) { found_->add(members); }
    // Removes and returns a random live peer. Only another look-up or add() brings the peer back.
    std::optional<NodeId> next();
    // Whether the first look-up has ended and every peer that it found was tried.
    bool has_tried_all() const { return has_tried_all_; }

private:
    struct Found {
        peer::Members members;
        bool is_looking = false, has_looked = false;
        void add(const peer::Members& more);
    };

    Context& context_;
    uint64_t position_;
    std::shared_ptr<Found> found_ = std::make_shared<Found>();  // a look-up may outlive this object
    Instant look_due_{};
    Backoff backoff_{milliseconds(250), seconds(4)};
    bool has_tried_all_ = false;
};

}  // namespace asterias::sharing
