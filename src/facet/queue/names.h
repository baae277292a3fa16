// facet/queue/names.h: the full name of a queue or an exchange, which includes its virtual host.
// 1. In the virtual host "/", it is the name itself: "jobs".
// 2. In another one it is "@shop/jobs". A slash or a percent sign in the host is written as %2F or
//    %25. A name in the host "/" that begins with '@' also has this form.
// 3. Each queue or exchange has exactly one full name, so access patterns can match it reliably.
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

    // Returns nullopt if the text is not a valid full name.
    static std::optional<Name> read(std::string_view full);
    // Requires: `full` is a valid full name.
    static Name of(const Bytes& full) { return read(full.view()).value_or(Name()); }
    Bytes full() const { return beside(local); }
    // Returns the full name of another queue or exchange in the same virtual host.
    Bytes beside(std::string_view other) const;
    // Returns the name for error texts, such as "queue 'jobs' in vhost '/'".
    std::string shown(std::string_view kind) const;
    // Returns the local name of this queue's default dead-letter queue.
    std::string of_dead_letters() const { return local.substr(0, kNameBytesMax - 5) + ":dead"; }
    bool is_reserved() const { return local.starts_with("amq."); }
    bool is_for_replies() const { return local.starts_with(kReplyQueue); }
};

}  // namespace asterias::queue
