#include "service/replica/snapshot/snapshot_receive.h"

#include <algorithm>
#include <iterator>

#include "base/checksum/crc32c.h"
#include "base/checksum/crc32c_combine.h"

namespace asterias::replica {
namespace {
constexpr size_t kQueueMax = 1024;  // pieces; the most that a sender may leave unanswered
// Pieces that are staged in one call. The other half of the usual window arrives meanwhile.
constexpr size_t kStagedTogetherMax = 4;
}  // namespace

SnapshotReceiver::SnapshotReceiver(port::Shard& shard, NodeId sender, const SnapshotMessage& begin,
                                   std::vector<port::Span> spans,
                                   std::unique_ptr<port::Staging> aside)
    : node(sender),
      group(begin.group),
      self(begin.to),
      from(begin.from),
      term(begin.term),
      id(begin.id),
      head(std::get<SnapshotBegin>(begin.body).head),
      staging(std::move(aside)),
      changed(shard),
      heard(shard.clock().now()),
      spans_(std::move(spans)) {}

port::Task<Result<void>> SnapshotReceiver::stage(port::Shard& shard,
                                                 std::vector<port::KeyValue> content) {
    constexpr Duration kAskForSpace = milliseconds(100);
    for (;; co_await port::sleep(shard, kAskForSpace)) {
        auto added = co_await staging->add(shard, content);
        if (added || added.error().code != Errc::NoSpace || dropped) co_return added;
    }
}

bool SnapshotReceiver::take(const SnapshotPiece& piece) {
    if (pulls || piece.number != queued_ || queue_.size() >= kQueueMax || whole_ || damage_)
        return false;
    if (auto pairs = verify(piece)) {
        ++queued_;
        queue_.push_back(std::move(*pairs));
        whole_ = piece.last;
    } else {
        damage_ = std::move(pairs.error());
    }
    changed.notify();
    return true;
}

std::vector<port::KeyValue> SnapshotReceiver::next_content() {
    std::vector<port::KeyValue> pairs;
    for (; !queue_.empty() && taken_ - staged_ < kStagedTogetherMax; ++taken_) {
        std::ranges::move(queue_.front(), std::back_inserter(pairs));
        queue_.pop_front();
    }
    return pairs;
}

Result<std::vector<port::KeyValue>> SnapshotReceiver::verify(const SnapshotPiece& piece) {
    if (crc32c(piece.content.view()) != piece.crc)
        return fail(Errc::Corrupt, "checksum of piece " + std::to_string(piece.number));
    auto pairs = TRY(decode_pairs(piece.content));
    std::string_view before = last_key_.view();
    for (const auto& [key, value] : pairs) {
        const bool inside = std::ranges::any_of(
            spans_, [&](const auto& span) { return key >= span.from && key < span.to; });
        if (!inside || key.view() <= before)
            return fail(Errc::Corrupt, "keys of piece " + std::to_string(piece.number));
        before = key.view();
    }
    last_key_ = Bytes::copy(before);
    pairs_ += pairs.size();
    bytes_ += piece.content.size();
    crc_ = crc32c_combine(crc_, piece.crc, piece.content.size());
    if (piece.last && (piece.pairs != pairs_ || piece.crc_of_all != crc_))
        return fail(Errc::Corrupt, "the received data differs from what the sender read");
    return pairs;
}

}  // namespace asterias::replica
