#include "service/sharing/mesh.h"

#include <algorithm>

namespace asterias::sharing {
namespace {

constexpr size_t kUntriedMax = 256;

static_assert(swarm::kTicksPerSecond * agent::kTick == seconds(1));
constexpr size_t kLinksWanted = 12;
// Cancelled pieces may still wait in a link, besides those that have slots.
constexpr size_t kUnsentMax = 3 * swarm::kSlotsPerNeighbour * swarm::kPieceBytes;

}  // namespace

void Providers::Found::add(const peer::Members& more) {
    for (const NodeId member : more)
        if (members.size() < kUntriedMax && !peer::contains(members, member))
            members.push_back(member);
}

std::optional<NodeId> Providers::next() {
    peer::Members& members = found_->members;
    while (!members.empty()) {
        std::swap(members.back(), members[context_.prng.below(members.size())]);
        const NodeId member = members.back();
        members.pop_back();
        if (std::ranges::binary_search(context_.host.living(), member)) return member;
    }
    has_tried_all_ = found_->has_looked;
    if (found_->is_looking || context_.now() < look_due_) return std::nullopt;
    look_due_ = context_.now() + backoff_.next();
    found_->is_looking = true;
    context_.dht.find_providers(position_, [found = found_](const dht::DhtOutcome& outcome) {
        found->is_looking = false;
        found->has_looked = true;
        found->add(outcome.providers);
    });
    return std::nullopt;
}

namespace {
constexpr Duration kPartTimeout = seconds(10);
}

void ManifestFetch::poll() {
    if (link_ && context_.now() > deadline_) on_lost(*link_);
    if (link_ || manifest_) return;
    const auto member = providers_.next();
    if (!member) return;
    Link::Owner& owner = *this;
    link_.emplace(*member, context_.host.open(*member, agent::Channel::Pieces), owner);
    ask();
}

void ManifestFetch::ask() {
    deadline_ = context_.now() + kPartTimeout;
    link_->send(swarm::AskManifest{id_, bytes_.size()});
}

void ManifestFetch::on_message(Link& link, const swarm::Message& message) {
    const auto* part = std::get_if<swarm::ManifestPart>(&message);
    if (!part || (!part->is_last && part->bytes.size() < swarm::kManifestPartBytes) ||
        bytes_.size() + part->bytes.size() > swarm::kManifestBytesMax)
        return on_lost(link);
    bytes_.append(part->bytes.view());
    if (!part->is_last) return ask();
    if (context_.digits_of(bytes_.view()) == id_) manifest_ = swarm::Manifest::parse(bytes_.take());
    if (manifest_) providers_.add({link.member()});
    on_lost(link);
}

void ManifestFetch::on_lost(Link&) {
    link_.reset();
    bytes_.clear();
    changed_.notify();
}

Mesh::Mesh(Context& context, std::string id, swarm::Exchange& exchange, Providers providers,
           port::Signal& has_jobs)
    : context_(context),
      id_(std::move(id)),
      exchange_(exchange),
      providers_(std::move(providers)),
      has_jobs_(has_jobs) {
    dial_up_to(kLinksWanted);
}

void Mesh::accept(std::unique_ptr<Link> link) {
    const NodeId member = link->member();
    // If two members dial each other at once, both keep the link that the lower one has dialed.
    const auto old = links_.find(member);
    if (old != links_.end() && old->second.is_dialed && exchange_.self() < member) return;
    drop(member);
    if (!exchange_.may_link(member)) return;
    link->hand_to(*this);
    links_[member] = {std::move(link), false};
    exchange_.link(member);
    flush();
}

void Mesh::drop(NodeId member) {
    links_.erase(member);
    exchange_.unlink(member);
}

void Mesh::dial_up_to(size_t links) {
    Link::Owner& owner = *this;
    while (exchange_.missing() > 0 && links_.size() < links) {
        const auto member = providers_.next();
        if (!member) break;
        if (!exchange_.may_link(*member)) continue;
        auto link = std::make_unique<Link>(
            *member, context_.host.open(*member, agent::Channel::Pieces), owner);
        link->send(swarm::Join{id_});
        links_[*member] = {std::move(link), true};
        exchange_.link(*member);
    }
    flush();
}

void Mesh::tick() {
    exchange_.tick();
    flush();
    // A group whose members all lack the same pieces has to look further.
    const bool is_starved = exchange_.missing() > 0 && !exchange_.has_source();
    starved_ticks_ = is_starved ? starved_ticks_ + 1 : 0;
    if (starved_ticks_ < swarm::kTicksPerSecond) return dial_up_to(kLinksWanted);
    starved_ticks_ = 0;
    if (links_.size() == swarm::kNeighboursMax)
        drop(std::next(links_.begin(), static_cast<int>(context_.prng.below(size())))->first);
    dial_up_to(links_.size() + 1);
}

void Mesh::on_message(Link& link, const swarm::Message& message) {
    exchange_.receive(link.member(), message);
    flush();
}

void Mesh::flush() {
    for (const auto& [to, message] : exchange_.take_messages()) {
        const auto found = links_.find(to);
        if (found == links_.end()) continue;
        found->second.link->send(message);
        if (found->second.link->unsent() > kUnsentMax) drop(to);
    }
    const swarm::Work work = exchange_.take_work();
    for (const auto& [id, why] : work.dropped) {
        links_.erase(id);
        if (why != swarm::Parting::WrongPiece) continue;
        const agent::Member* member = context_.host.member(id);
        context_.host.log().warn("dropped the agent " + (member ? member->name : to_string(id)) +
                                 ", which sent a wrong piece of " + id_);
    }
    providers_.add(work.introduced);
    jobs_.insert(jobs_.end(), work.writes.begin(), work.writes.end());
    jobs_.insert(jobs_.end(), work.reads.begin(), work.reads.end());
    if (!jobs_.empty()) has_jobs_.notify();
    count();
}

void Mesh::count() {
    const swarm::Totals before = std::exchange(counted_, exchange_.totals());
    context_.sent_bytes.add(counted_.sent - before.sent);
    context_.received_bytes.add(counted_.received - before.received);
    context_.wrong_pieces.add(counted_.wrong_pieces - before.wrong_pieces);
}

std::optional<Mesh::Job> Mesh::take_job() {
    if (jobs_.empty()) return std::nullopt;
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    return job;
}

}  // namespace asterias::sharing
