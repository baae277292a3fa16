#include "edge/etcd/large_range.h"

namespace asterias::edge_etcd {

bool LargeRange::can_read(const etcd::RangeRequest& request) {
    return request.sort_target == etcd::RangeRequest::Target::Key &&
           request.sort_order != etcd::RangeRequest::Order::Descend;
}

void LargeRange::read(const etcd::RangeRequest& request) {
    rest_ = request;
    is_of_present_ = request.revision <= 0;
    etcd::RangeRequest counting = request;
    counting.count_only = true;
    ask(etcd::Step::Range, counting, &LargeRange::take_count);
}

// A client that has named no revision does not expect kCompacted. It repeats a read after
// Unavailable.
void LargeRange::ask(etcd::Step step, const etcd::RangeRequest& request, Take take) {
    auto go_on = call_.then<etcd::Stepped>([this, take](Call& call, const etcd::Stepped& stepped) {
        auto response = etcd::decode<etcd::RangeResponse>(stepped.message, SIZE_MAX);
        if (!response) return call.fail({Code::Internal, response.error().context});
        (this->*take)(std::move(*response), stepped.revision);
    });
    parts_.backend.step(
        step, etcd::Effect::Reads, etcd::encode(request),
        [is_of_present = is_of_present_,
         then = std::move(go_on)](Answered<etcd::Stepped> stepped) mutable {
            if (is_of_present && !stepped && stepped.error() == etcd::kCompacted.status())
                return then(grpc::refused(
                    Code::Unavailable, "asterias: a compaction has overtaken the read; try again"));
            then(std::move(stepped));
        });
}

void LargeRange::take_count(etcd::RangeResponse counted, int64_t revision) {
    count_ = counted.count;
    revision_ = revision;
    if (is_of_present_) rest_.revision = revision;
    ask(etcd::Step::Page, rest_, &LargeRange::take_page);
}

void LargeRange::take_page(etcd::RangeResponse page, int64_t) {
    if (page.kvs.empty()) return answer(false);
    const bool has_limit = rest_.limit > 0;
    if (has_limit) rest_.limit -= std::ssize(page.kvs);
    rest_.key = Bytes::copy(page.kvs.back().key.str() + '\0');
    keep(std::move(page.kvs));
    const bool is_enough = stored_bytes_ >= etcd::kResponseBytesMax &&
                           parts_.gathered_bytes + parts_.unread_bytes >= kBuffersBytesMax / 2;
    if (!page.more || (has_limit && (rest_.limit == 0 || is_enough))) return answer(page.more);
    if (bytes_ > kBuffersBytesMax)
        return call_.fail({Code::ResourceExhausted,
                           "asterias: the response would exceed 256 MiB (etcd-buffers-bytes-max); "
                           "set a limit, or name a smaller range"});
    if (parts_.gathered_bytes > kBuffersBytesMax)
        return call_.fail(etcd::kTooManyRequests.status());
    ask(etcd::Step::Page, rest_, &LargeRange::take_page);
}

// Each page is encoded as it comes, since all of them together would hold up the shard. In
// protobuf, two messages in a row are one message with the items of both.
void LargeRange::keep(std::vector<etcd::KeyValue> keys) {
    std::string text;
    for (const etcd::KeyValue& one : keys) {
        stored_bytes_ += one.key.size() + one.value.size();
        if (!call_.is_json()) continue;
        if (!pieces_.empty() || !text.empty()) text += ',';
        text += etcd::to_json(one);
    }
    pieces_.push_back(call_.is_json() ? Bytes::copy(text)
                                      : etcd::encode(etcd::RangeResponse{.kvs = std::move(keys)}));
    bytes_ += pieces_.back().size();
    parts_.gathered_bytes += pieces_.back().size();
}

void LargeRange::answer(bool has_more) {
    if (!call_.may_send(bytes_)) return call_.fail(etcd::kTooManyRequests.status());
    etcd::RangeResponse frame{
        .header = parts_.backend.header(revision_), .more = has_more, .count = count_};
    if (call_.is_json()) {
        // The pieces take the place of an empty item.
        const std::string item = etcd::to_json(frame.kvs.emplace_back());
        const std::string text = etcd::to_json(frame);
        const size_t at = text.rfind(item);
        pieces_.push_front(Bytes::copy(text.substr(0, at)));
        pieces_.push_back(Bytes::copy(text.substr(at + item.size())));
    } else {
        pieces_.push_front(etcd::encode(frame));
    }
    parts_.gathered_bytes -= std::exchange(bytes_, 0);
    call_.answer_in_pieces(std::move(pieces_));
}

}  // namespace asterias::edge_etcd
