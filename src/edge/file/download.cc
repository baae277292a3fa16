#include "edge/file/download.h"

#include "facet/chunk/calls.h"
#include "facet/file/chores.h"

namespace asterias::edge {
namespace {

constexpr Duration kGraceRenewal = milliseconds(file::kGraceMs / 4);

}  // namespace

class Download::Stream {
public:
    using Done = Pending<Bytes>::Done;

    Stream(Files& files, const file::Object& object, Range range);
    Stream(const Stream&) = delete;
    ~Stream();

    void read(Done done);
    uint64_t left() const { return left_; }

private:
    // The part of one chunk that lies in the requested range.
    struct Piece {
        chunk::Place place;
        size_t chunk_bytes = 0, offset = 0, bytes = 0;
        std::optional<file::Outcome<Bytes>> content{};
    };

    void ask_ahead();
    void on_chunk(uint64_t number, const kv::Reply& reply);
    void deliver();
    void renew();

    Files& files_;
    const uint64_t version_;
    const std::vector<file::Extent> extents_;
    const kv::Striping striping_;
    uint64_t left_ = 0, unasked_ = 0;
    size_t extent_ = 0;
    uint64_t offset_ = 0;  // of the next byte to request, within extents_[extent_]
    std::deque<Piece> pieces_;
    uint64_t delivered_ = 0;  // the sequence number of pieces_.front()
    Done done_;
    Timer renewal_{files_.shard()};
    Anchor<Stream> anchor_{*this};
};

Download::Stream::Stream(Files& files, const file::Object& object, Range range)
    : files_(files),
      version_(object.entry.version),
      extents_(object.manifest.extents),
      striping_(object.striping) {
    files_.figures.downloads.add(1);
    offset_ = std::min(range.offset, object.entry.bytes);
    left_ = std::min(range.bytes, object.entry.bytes - offset_);
    if (left_ == 0) return;
    uint64_t stored = object.manifest.content.size();
    for (const file::Extent& extent : extents_)
        stored += extent.bytes;
    if (stored == object.entry.bytes && !extents_.empty() && object.manifest.content.empty()) {
        unasked_ = left_;
        renewal_.start(kGraceRenewal, [this] { renew(); });
        return;
    }
    ++files_.held_chunks;
    auto& content = pieces_.emplace_back().content;
    if (stored == object.entry.bytes && extents_.empty())
        content = object.manifest.content.slice(offset_, left_);
    else
        content = std::unexpected(file::failure_of(file::Refusal::Damaged));
}

Download::Stream::~Stream() {
    files_.figures.downloads.add(-1);
    files_.held_chunks -= pieces_.size();
}

void Download::Stream::read(Done done) {
    CHECK(!done_, "a download has one read under way");
    done_ = std::move(done);
    ask_ahead();
    files_.shard().post([self = anchor_.weak()] {
        if (self.get()) self.get()->deliver();
    });
}

void Download::Stream::ask_ahead() {
    while (unasked_ > 0 && files_.has_room(pieces_.size())) {
        while (offset_ >= extents_[extent_].bytes)
            offset_ -= extents_[extent_++].bytes;
        const file::Extent& extent = extents_[extent_];
        Piece piece{.place = {extent.blob, offset_ / chunk::kChunkBytes},
                    .offset = offset_ % chunk::kChunkBytes};
        piece.place.groups = striping_.groups_of(extent.blob);
        piece.chunk_bytes = std::min(chunk::kChunkBytes, extent.bytes - (offset_ - piece.offset));
        piece.bytes = std::min(piece.chunk_bytes - piece.offset, unasked_);
        offset_ += piece.bytes;
        unasked_ -= piece.bytes;
        const uint64_t number = delivered_ + pieces_.size();
        pieces_.push_back(piece);
        ++files_.held_chunks;
        files_.send(
            chunk::get(piece.place, {piece.offset, piece.bytes}), Files::Manner::Bulk,
            [self = anchor_.weak(), number](const kv::Reply& reply) {
                if (self.get()) self.get()->on_chunk(number, reply);
            },
            [self = anchor_.weak()] { return self.get() != nullptr; });
    }
}

void Download::Stream::on_chunk(uint64_t number, const kv::Reply& reply) {
    Piece& piece = pieces_[number - delivered_];
    if (reply.kind == kv::Reply::Kind::Error) {
        piece.content = std::unexpected(file::failure_in(reply));
    } else if (auto content = chunk::content_in(reply, piece.place, piece.chunk_bytes,
                                                {piece.offset, piece.bytes})) {
        piece.content = std::move(*content);
    } else {
        piece.content = std::unexpected(file::failure_of(file::Refusal::Damaged));
        files_.figures.damaged.add();
    }
    deliver();
}

// A failed piece stays in front, so later reads fail too. The callback may destroy this object.
void Download::Stream::deliver() {
    if (!done_ || (left_ > 0 && !pieces_.front().content)) return;
    file::Outcome<Bytes> outcome = left_ == 0 ? Bytes() : *pieces_.front().content;
    if (outcome && left_ > 0) {
        pieces_.pop_front();
        --files_.held_chunks;
        ++delivered_;
        left_ -= outcome->size();
        files_.figures.read.add(outcome->size());
        ask_ahead();
    }
    if (!outcome || left_ == 0) renewal_.cancel();
    std::exchange(done_, nullptr)(std::move(outcome));
}

// Renews the grace lease, which keeps the chunks of a deleted or replaced object alive.
void Download::Stream::renew() {
    renewal_.start(kGraceRenewal, [this] { renew(); });
    files_.send(file::renew_grace(version_), Files::Manner::Plain, [](const kv::Reply&) {});
}

Download::Download(Files& files, const file::Object& object, Range range)
    : stream_(std::make_unique<Stream>(files, object, range)) {}

Download::~Download() = default;

Pending<Bytes> Download::read() {
    return Pending<Bytes>([this](Stream::Done done) { stream_->read(std::move(done)); });
}

uint64_t Download::left() const { return stream_->left(); }

}  // namespace asterias::edge
