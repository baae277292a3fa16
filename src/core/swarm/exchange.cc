#include "core/swarm/exchange.h"

#include <algorithm>
#include <bit>

#include "base/check.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::swarm {
namespace {

constexpr size_t kUploadSlots = 6, kDownloadSlots = 12;
constexpr uint32_t kSlotTicks = kTicksPerSecond, kTrialTicks = 2 * kTicksPerSecond;
constexpr uint32_t kHelloTicks = 10 * kTicksPerSecond, kSilentTicks = 300 * kTicksPerSecond;
constexpr uint32_t kLingerTicks = kTicksPerSecond;  // for the last Have to arrive
constexpr int kTrialLead = 4, kLeadMax = 16;
constexpr auto kSlotCost = static_cast<int64_t>(kPieceBytes);

// A credit may be overdrawn by one piece, and is saved up for so many ticks.
void refill(int64_t& credit, uint64_t rate, int64_t ticks) {
    const auto step = static_cast<int64_t>(rate);
    credit = rate == 0 ? 0 : std::min(credit + step, ticks * step);
}

constexpr uint8_t kManifestFormat = 1;
}  // namespace

Manifest Manifest::of(uint64_t file_bytes, std::string_view hashes) {
    auto manifest = parse(wire::Writer().u8(kManifestFormat).u64(file_bytes).raw(hashes).take());
    CHECK(manifest, "there is one hash for each piece");
    return std::move(*manifest);
}

std::optional<Manifest> Manifest::parse(Bytes bytes) {
    wire::Reader in(bytes);
    if (in.u8() != kManifestFormat) return std::nullopt;
    Manifest manifest(std::move(bytes), in.u64());
    if (!in.ok() || manifest.file_bytes_ > kFileBytesMax) return std::nullopt;
    if (in.remaining() != manifest.pieces() * kHashBytes) return std::nullopt;
    return manifest;
}

uint32_t Manifest::pieces() const {
    return static_cast<uint32_t>((file_bytes_ + kPieceBytes - 1) / kPieceBytes);
}

uint64_t Manifest::bytes_of(uint32_t index) const {
    return std::min(kPieceBytes, file_bytes_ - index * kPieceBytes);
}

std::string_view Manifest::hash_of(uint32_t index) const {
    return bytes_.view().substr(kManifestHeadBytes + index * kHashBytes, kHashBytes);
}

Bytes encode(const Message& message) { return peer::encode(message); }

std::optional<Message> decode(const Bytes& bytes) {
    constexpr size_t kFieldsBytesMax = 64;
    if (bytes.size() > kPieceBytes + kFieldsBytesMax) return std::nullopt;
    auto message = peer::decode<Message>(bytes);
    const Hello* hello = message ? std::get_if<Hello>(&*message) : nullptr;
    if (hello && hello->others.size() > kIntroducedMax) message.reset();
    return message;
}

void Picker::add_copy(uint32_t index) {
    if (copies_[index]++ == 0) copied_.add(index);
}

void Picker::remove_copy(uint32_t index) {
    if (--copies_[index] == 0) copied_.remove(index);
}

std::optional<uint32_t> Picker::pick(const PieceSet& offered, Among among, Prng& prng) const {
    constexpr size_t kCandidates = 512;
    const size_t words = taken_.words.size();
    if (words == 0) return std::nullopt;
    std::optional<uint32_t> rarest;
    size_t candidates = 0, ties = 0, word = prng.below(words);
    for (size_t step = 0; step < words && candidates < kCandidates; ++step) {
        if (++word == words) word = 0;
        uint64_t bits = offered.words[word] & ~taken_.words[word];
        if (among == Among::WithoutCopies) bits &= ~copied_.words[word];
        for (; bits != 0; bits &= bits - 1, ++candidates) {
            const auto index = static_cast<uint32_t>(64 * word + std::countr_zero(bits));
            if (rarest && copies_[index] > copies_[*rarest]) continue;
            if (rarest && copies_[index] < copies_[*rarest]) ties = 0;
            if (prng.below(++ties) == 0) rarest = index;
        }
    }
    return rarest;
}

Exchange::Exchange(NodeId self, Manifest manifest, Hash hash, bool is_origin, Prng prng)
    : Sender(self),
      manifest_(std::move(manifest)),
      hash_(hash),
      is_origin_(is_origin),
      prng_(prng),
      holds_(manifest_.pieces()),
      passed_on_(manifest_.pieces()),
      picker_(manifest_.pieces()) {
    for (uint32_t index = 0; is_origin && index < manifest_.pieces(); ++index)
        on_stored(index);
}

bool Exchange::may_link(NodeId member) const {
    return member != self() && neighbours_.size() < kNeighboursMax &&
           !neighbours_.contains(member) && !banned_.contains(member);
}

void Exchange::link(NodeId member) {
    CHECK(may_link(member), "the driver has asked before");
    Hello hello{is_origin_, holds_.words};
    for (const auto& [other, neighbour] : neighbours_)
        if (neighbour.has_greeted) hello.others.push_back(other);
    prng_.shuffle(hello.others);
    hello.others.resize(std::min(hello.others.size(), kIntroducedMax));
    neighbours_.emplace(member, Neighbour{.holds = PieceSet(manifest_.pieces()), .lacks = held_});
    send(member, std::move(hello));
}

void Exchange::unlink(NodeId member) {
    const auto gone = neighbours_.extract(member);
    if (!gone) return;
    const Neighbour& neighbour = gone.mapped();
    if (neighbour.has_offer) upload_credit_ += kSlotCost;
    for (const uint32_t index : neighbour.requests)
        if (awaited_.erase(index)) picker_.release(index);
    for (uint32_t index = 0; !neighbour.is_origin && index < manifest_.pieces(); ++index)
        if (neighbour.holds.has(index)) picker_.remove_copy(index);
}

void Exchange::drop(NodeId member, Parting why) {
    if (why == Parting::WrongPiece) banned_.insert(member);
    unlink(member);
    work_.dropped.emplace_back(member, why);
}

void Exchange::receive(NodeId from, const Message& message) {
    const auto found = neighbours_.find(from);
    if (found == neighbours_.end()) return;
    Neighbour& neighbour = found->second;
    if (neighbour.has_greeted == std::holds_alternative<Hello>(message))
        return drop(from, Parting::BrokeProtocol);
    neighbour.silent_ticks = 0;
    const Verdict verdict =
        std::visit([&](const auto& body) { return on(from, neighbour, body); }, message);
    if (verdict) drop(from, *verdict);
    make_offers();
}

void Exchange::tick() {
    refill(upload_credit_, rates_.upload, 1);
    refill(download_credit_, rates_.download, 3);  // an offer may just miss a tick
    if (++ticks_ % kTrialTicks == 0) origin_lead_ = std::max(origin_lead_, kTrialLead);
    for (auto next = neighbours_.begin(); next != neighbours_.end();) {
        auto& [member, neighbour] = *next++;
        neighbour.has_declined = false;
        neighbour.slot_ticks = neighbour.slots() > 0 ? neighbour.slot_ticks + 1 : 0;
        if (!neighbour.has_greeted || neighbour.slots() > 0 || !neighbour.requests.empty())
            ++neighbour.silent_ticks;
        if (neighbour.silent_ticks > (neighbour.has_greeted ? kSilentTicks : kHelloTicks))
            drop(member, Parting::Silent);
        else if (missing() == 0 && neighbour.lacks == 0 && ++neighbour.done_ticks > kLingerTicks)
            drop(member, Parting::BothComplete);
    }
    release_if_stalled();
    make_offers();
}

// The patience grows, because on a slow line of this member a second request only doubles the load.
void Exchange::release_if_stalled() {
    if (awaited_.empty() || ++stalled_ticks_ < patience_ticks_) return;
    stalled_ticks_ = 0;
    patience_ticks_ = std::min(2 * patience_ticks_, kSilentTicks);
    for (const uint32_t index : std::exchange(awaited_, {}))
        picker_.release(index);
}

void Exchange::make_offers() {
    while (rates_.upload == 0 || upload_credit_ > 0) {
        size_t used = 0, candidates = 0;
        NodeId chosen;
        for (const auto& [member, neighbour] : neighbours_) {
            if (neighbour.slot_ticks > kSlotTicks) continue;
            used += neighbour.slots();
            const size_t room = std::min<size_t>(neighbour.lacks, kSlotsPerNeighbour);
            if (neighbour.has_greeted && !neighbour.has_declined && !neighbour.has_offer &&
                neighbour.slots() < room && prng_.below(++candidates) == 0)
                chosen = member;
        }
        if (candidates == 0 || used >= kUploadSlots) return;
        neighbours_.at(chosen).has_offer = true;
        upload_credit_ -= kSlotCost;
        send(chosen, Offer{});
    }
}

void Exchange::note_copy(Neighbour& neighbour, uint32_t index) {
    if (neighbour.holds.has(index)) return;
    neighbour.holds.add(index);
    ++neighbour.held;
    if (holds_.has(index)) --neighbour.lacks;
    if (!neighbour.is_origin) picker_.add_copy(index);
    passed_on_.add(index);
}

Exchange::Verdict Exchange::on(NodeId, Neighbour& neighbour, const Hello& hello) {
    if (hello.pieces.size() != holds_.words.size()) return Parting::BrokeProtocol;
    neighbour.has_greeted = true;
    neighbour.is_origin = hello.is_origin;
    PieceSet shown;
    shown.words = hello.pieces;
    for (uint32_t index = 0; index < manifest_.pieces(); ++index)
        if (shown.has(index)) note_copy(neighbour, index);
    work_.introduced.insert(work_.introduced.end(), hello.others.begin(), hello.others.end());
    return std::nullopt;
}

Exchange::Verdict Exchange::on(NodeId from, Neighbour& neighbour, const Offer&) {
    const bool has_room = awaited_.size() + writing_.size() < kDownloadSlots &&
                          neighbour.requests.size() < kSlotsPerNeighbour &&
                          (rates_.download == 0 || download_credit_ > 0);
    const auto among = neighbour.is_origin && origin_lead_ <= 0 ? Picker::Among::WithoutCopies
                                                                : Picker::Among::All;
    const auto index = has_room ? picker_.pick(neighbour.holds, among, prng_) : std::nullopt;
    if (!index || !neighbour.requests.insert(*index).second) {
        send(from, Decline{});
        return std::nullopt;
    }
    picker_.take(*index);
    awaited_.insert(*index);
    download_credit_ -= static_cast<int64_t>(manifest_.bytes_of(*index));
    send(from, Want{*index});
    return std::nullopt;
}

Exchange::Verdict Exchange::on(NodeId from, Neighbour& neighbour, const Want& want) {
    if (!neighbour.has_offer || want.index >= manifest_.pieces() || !holds_.has(want.index) ||
        neighbour.holds.has(want.index) || !neighbour.uploads.insert(want.index).second)
        return Parting::BrokeProtocol;
    neighbour.has_offer = false;
    upload_credit_ += kSlotCost - static_cast<int64_t>(manifest_.bytes_of(want.index));
    work_.reads.push_back({from, want.index});
    return std::nullopt;
}

Exchange::Verdict Exchange::on(NodeId, Neighbour& neighbour, const Decline&) {
    if (!neighbour.has_offer) return Parting::BrokeProtocol;
    neighbour.has_offer = false;
    neighbour.has_declined = true;
    if (neighbour.uploads.empty()) neighbour.slot_ticks = 0;
    upload_credit_ += kSlotCost;
    return std::nullopt;
}

Exchange::Verdict Exchange::on(NodeId, Neighbour& neighbour, const Piece& piece) {
    // Another neighbour may have been faster.
    if (!neighbour.requests.contains(piece.index)) return std::nullopt;
    if (!matches(piece)) {
        ++totals_.wrong_pieces;
        return Parting::WrongPiece;
    }
    for (auto& [member, each] : neighbours_)
        each.requests.erase(piece.index);
    awaited_.erase(piece.index);
    picker_.take(piece.index);
    writing_.insert(piece.index);
    work_.writes.push_back(piece);
    totals_.received += manifest_.bytes_of(piece.index);
    stalled_ticks_ = 0;
    if (origin_lead_ > 0)
        origin_lead_ = std::min(origin_lead_ + (neighbour.is_origin ? 1 : -2), kLeadMax);
    return std::nullopt;
}

Exchange::Verdict Exchange::on(NodeId, Neighbour& neighbour, const Have& have) {
    if (have.index >= manifest_.pieces()) return Parting::BrokeProtocol;
    if (neighbour.uploads.erase(have.index)) neighbour.slot_ticks = 0;
    note_copy(neighbour, have.index);
    return std::nullopt;
}

bool Exchange::matches(const Piece& piece) const {
    return hash_(piece.bytes.view()) == manifest_.hash_of(piece.index);
}

bool Exchange::on_read(NodeId to, Piece piece) {
    const auto found = neighbours_.find(to);
    if (found == neighbours_.end() || !found->second.uploads.contains(piece.index)) return true;
    if (!matches(piece)) return false;
    totals_.sent += manifest_.bytes_of(piece.index);
    send(to, std::move(piece));
    return true;
}

void Exchange::on_stored(uint32_t index) {
    CHECK(!holds_.has(index), "a piece is stored once");
    writing_.erase(index);
    picker_.take(index);
    holds_.add(index);
    ++held_;
    totals_.held += manifest_.bytes_of(index);
    for (auto& [member, neighbour] : neighbours_) {
        send(member, Have{index});
        if (neighbour.holds.has(index)) continue;
        ++neighbour.lacks;
        neighbour.has_declined = false;
    }
    make_offers();
}

bool Exchange::has_source() const {
    return std::ranges::any_of(neighbours_, [this](const auto& each) {
        const uint32_t common = held_ - each.second.lacks;
        return each.second.held > common;
    });
}

uint32_t Exchange::passed_on() const {
    uint32_t count = 0;
    for (const uint64_t word : passed_on_.words)
        count += static_cast<uint32_t>(std::popcount(word));
    return count;
}

}  // namespace asterias::swarm
