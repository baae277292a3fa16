// facet/queue/names.h: the full name of a queue or an exchange, which says its virtual host.
// 1. In the virtual host "/", it is the name itself: "jobs".
// 2. In another one it is "@shop/jobs". A slash or a percent sign in the host is written as %2F or
//    %25. A name of "/" that begins with '@' has this form, too.
// 3. Each thing has exactly one full name, so that the patterns of rights can judge it.
#pragma once

#include <optional>
#include <string>

#include "base/bytes.h"
#include "facet/queue/limits.def"

namespace asterias::queue {

inline constexpr std::string_view kRootHost = "/";
// The queues of direct reply-to begin with this name and a dot.
inline constexpr std::string_view kReplyQueue = "amq.rabbitmq.reply-to";

struct Name {
    std::string host, local;

    // Nothing if the text is no full name.
    static std::optional<Name> read(std::string_view full);
    // Requires: it is a full name.
    static Name of(const Bytes& full) { return read(full.view()).value_or(Name()); }
    Bytes full() const { return beside(local); }
    // The full name of another thing in the same virtual host.
    Bytes beside(std::string_view other) const;
    // "queue 'jobs' in vhost '/'"
    std::string shown(std::string_view kind) const;
    // The local name of the queue that gets the dead letters of this one, unless another is set.
    std::string of_dead_letters() const { return local.substr(0, kNameBytesMax - 5) + ":dead"; }
    bool is_reserved() const { return local.starts_with("amq."); }
    bool is_for_replies() const { return local.starts_with(kReplyQueue); }
};

}  // namespace asterias::queue
