#include "lab/protocols/spread/pieces.h"

#include <optional>

namespace asterias::spread {

Pieces::Pieces(NodeId self, const peer::Members& neighbours,
               std::shared_ptr<const Manifest> manifest, Prng prng)
    : Sender(self),
      manifest_(std::move(manifest)),
      prng_(prng),
      missing_(manifest_->hashes.size()),
      file_(missing_),
      copies_(missing_),
      holds_(missing_),
      awaited_(missing_) {
    for (const NodeId neighbour : neighbours)
        neighbours_[neighbour].holds = holds_;
}

void Pieces::receive(NodeId from, const Message& message) {
    const auto neighbour = neighbours_.find(from);
    if (neighbour == neighbours_.end()) return;
    neighbour->second.unanswered = 0;
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Pieces::tick() {
    offered_ = holds_;
    awaited_.assign(file_.size(), false);
    candidates_.clear();
    // A silent neighbour is tried less and less often.
    for (const auto& [member, neighbour] : neighbours_)
        if (neighbour.lacks > 0 && prng_.below(1 + 4 * uint64_t{neighbour.unanswered}) == 0)
            candidates_.push_back(member);
    prng_.shuffle(candidates_);
    offer_to_next();
}

void Pieces::offer_to_next() {
    offered_to_ = {};
    if (candidates_.empty()) return;
    offered_to_ = candidates_.back();
    candidates_.pop_back();
    ++neighbours_.at(offered_to_).unanswered;
    send(offered_to_, Offer{offered_});
}

void Pieces::on(NodeId from, const Offer& offer) {
    if (offer.pieces.size() != file_.size()) return;
    std::optional<uint32_t> rarest;
    uint64_t ties = 0;
    for (uint32_t i = 0; i < file_.size(); ++i) {
        if (!offer.pieces[i] || holds_[i] || awaited_[i]) continue;
        if (rarest && copies_[i] > copies_[*rarest]) continue;
        if (rarest && copies_[i] < copies_[*rarest]) ties = 0;
        if (prng_.below(++ties) == 0) rarest = i;
    }
    if (!rarest) return send(from, Decline{holds_});
    awaited_[*rarest] = true;
    send(from, Want{*rarest});
}

void Pieces::on(NodeId from, const Want& want) {
    if (from != offered_to_ || want.index >= file_.size() || !holds_[want.index]) return;
    offered_to_ = {};
    send(from, Piece{want.index, file_[want.index]});
}

void Pieces::on(NodeId from, const Decline& decline) {
    for (uint32_t i = 0; i < decline.pieces.size(); ++i)
        if (decline.pieces[i]) on(from, Have{i});
    if (from == offered_to_) offer_to_next();
}

void Pieces::on(NodeId, const Piece& piece) {
    const uint32_t index = piece.index;
    if (index >= file_.size() || holds_[index]) return;
    if (manifest_->hash(piece.bytes.view()) != manifest_->hashes[index]) return;
    file_[index] = piece.bytes;
    holds_[index] = true;
    --missing_;
    for (auto& [member, neighbour] : neighbours_) {
        if (!neighbour.holds[index]) ++neighbour.lacks;
        send(member, Have{index});
    }
}

void Pieces::on(NodeId from, const Have& have) {
    Neighbour& neighbour = neighbours_.at(from);
    if (have.index >= file_.size() || neighbour.holds[have.index]) return;
    neighbour.holds[have.index] = true;
    ++copies_[have.index];
    if (holds_[have.index]) --neighbour.lacks;
}

}  // namespace asterias::spread
