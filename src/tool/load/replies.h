// tool/load/replies.h: the part of Session::receive that all sessions over RESP share.
#pragma once

#include "proto/resp/reply_parser.h"
#include "tool/load/session.h"

namespace asterias::load {

// Calls take(value) for each whole reply in `input`, and returns the bytes consumed.
template <typename Take>
size_t read_replies(resp::ReplyParser& parser, const Bytes& input, Finished& finished, Take take) {
    size_t at = 0;
    for (;;) {
        auto outcome = parser.next(input, at);
        if (const auto* value = std::get_if<resp::Value>(&outcome)) {
            take(*value);
            continue;
        }
        if (const auto* error = std::get_if<resp::ProtocolError>(&outcome)) {
            finished.broken = true;
            finished.first_failure = error->text;
        }
        return at;
    }
}

}  // namespace asterias::load
