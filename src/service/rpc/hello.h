// service/rpc/hello.h: the first frame of a connection (docs/internals/formats/rpc.md). Pure.
#pragma once

#include <vector>

#include "service/rpc/frame.h"
#include "service/rpc/versions.h"

namespace asterias::rpc {

struct Hello {
    NodeId node{};  // 0: the sender is not a member
    Incarnation incarnation{};
    ShardId shard{};
    Lane lane = Lane::Normal;
    NodeId meant{};         // the node that the sender wants to reach
    NodeId through{};       // the node that is asked to relay the connection
    Bytes refusal{};        // why the sender refuses the receiver, or empty
    bool disowned = false;  // the refusal is permanent
    std::vector<Incarnation> earlier{};
    Versions versions{};
};

Bytes hello_frame(const Header& header, const Hello& hello);
// Takes the body of a frame, and skips the fields of later versions. Errors: Corrupt.
Result<Hello> read_hello(const Bytes& body);

}  // namespace asterias::rpc
