#include <algorithm>

#include "engine/rocks/space_internal.h"

namespace asterias::engine {
namespace {

// More are not worth the memory: compactions find what is left.
constexpr size_t kSpansMax = 20'000;

}  // namespace

// [from, to) belongs to no span any more.
void EmptiedSpans::cut(std::string_view from, std::string_view to) {
    auto it = spans_.upper_bound(from);
    if (it != spans_.begin()) --it;
    while (it != spans_.end() && it->first < to) {
        if (it->second.to <= from) {
            ++it;
            continue;
        }
        const std::string first = it->first;
        Emptied rest = std::move(it->second);
        it = spans_.erase(it);
        if (first < from) {
            Emptied left = rest;
            left.to = from;
            spans_.emplace(first, std::move(left));
        }
        if (rest.to > to) it = spans_.emplace(std::string(to), std::move(rest)).first;
    }
}

void EmptiedSpans::add(std::string_view from, std::string_view to, uint64_t batch) {
    if (from >= to) return;
    cut(from, to);
    spans_.emplace(std::string(from), Emptied{std::string(to), batch, 0, 0});
}

uint64_t EmptiedSpans::begin(const port::EngineBatch& batch) {
    using Kind = port::EngineBatch::Kind;
    std::lock_guard lock(mutex_);
    const uint64_t id = ++batches_;
    for (const auto& op : batch.ops()) {
        if (op.kind == Kind::DeleteRange) add(op.key.view(), op.value.view(), id);
        if (op.kind == Kind::Put) cut(op.key.view(), op.key.str() + '\0');
    }
    if (spans_.size() > kSpansMax) spans_.clear();
    count();
    return id;
}

void EmptiedSpans::written(uint64_t number, const port::EngineBatch& batch,
                           rocksdb::SequenceNumber last) {
    touch(batch);  // another writer's span may have come between begin() and the write
    std::lock_guard lock(mutex_);
    for (auto& [from, span] : spans_) {
        if (span.batch != number) continue;
        span.earliest = last - std::min<uint64_t>(last, batch.ops().size() - 1);
        span.deletion = last;
    }
}

void EmptiedSpans::refused(uint64_t number) {
    std::lock_guard lock(mutex_);
    std::erase_if(spans_, [&](const auto& span) { return span.second.batch == number; });
    count();
}

void EmptiedSpans::touch(const port::EngineBatch& batch) {
    if (empty()) return;
    std::lock_guard lock(mutex_);
    for (const auto& op : batch.ops())
        if (op.kind == port::EngineBatch::Kind::Put) cut(op.key.view(), op.key.str() + '\0');
    if (spans_.size() > kSpansMax) spans_.clear();
    count();
}

void EmptiedSpans::clear() {
    std::lock_guard lock(mutex_);
    spans_.clear();
    count();
}

std::vector<EmptiedSpans::Span> EmptiedSpans::up_to(rocksdb::SequenceNumber last) {
    std::vector<Span> found;
    const std::lock_guard lock(mutex_);
    for (const auto& [from, span] : spans_)
        if (span.deletion != 0 && span.deletion <= last)
            found.push_back({from, span.to, span.earliest, span.deletion});
    return found;
}

bool EmptiedSpans::has_later(rocksdb::SequenceNumber number) {
    const std::lock_guard lock(mutex_);
    return std::ranges::any_of(spans_,
                               [&](const auto& span) { return span.second.deletion > number; });
}

void EmptiedSpans::forget(const Span& span) {
    const std::lock_guard lock(mutex_);
    for (auto it = spans_.lower_bound(span.from); it != spans_.end() && it->first < span.to;)
        it = it->second.deletion == span.deletion ? spans_.erase(it) : std::next(it);
    count();
}

}  // namespace asterias::engine
