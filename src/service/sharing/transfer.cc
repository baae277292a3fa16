#include "service/sharing/transfer.h"

#include <algorithm>

#include "base/text.h"
#include "port/co_try.h"

namespace asterias::sharing {
namespace {

constexpr size_t kUntriedMax = 256;

static_assert(swarm::kTicksPerSecond * agent::kTick == seconds(1));
constexpr size_t kLinksWanted = 12;
// Cancelled pieces may still wait in a link, besides those that have slots.
constexpr size_t kUnsentMax = 3 * swarm::kSlotsPerNeighbour * swarm::kPieceBytes;

constexpr Duration kWaitAtStart = seconds(1), kWaitLater = seconds(60);
// A sync may run on the shard, so it must not find much to do.
constexpr uint64_t kWritesPerSync = 32;

std::unexpected<Error> path_is_taken(const std::string& path) {
    return fail(Errc::AlreadyExists,
                path + " exists with other content; give another path, or add --replace");
}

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

Transfer::Transfer(Context& context, Order order, std::function<void()> on_change)
    : context_(context),
      order_(std::move(order)),
      on_change_(std::move(on_change)),
      wake_(context.host.shard()) {}

port::Task<> Transfer::run() {
    Result<> done = co_await prepare();
    if (done) done = co_await serve();
    mesh_.reset();
    file_.reset();
    if (is_stopped_) co_return;
    error_ = done.error();
    context_.host.log().warn(without_controls(order_.path + " is not shared: " + error_->context));
    enter(State::Failed);
}

void Transfer::stop() {
    is_stopped_ = true;
    wake_.notify();
}

Result<> Transfer::unless_stopped() const {
    return is_stopped_ ? fail(Errc::Cancelled, "the transfer was stopped") : Result<>();
}

port::Task<Result<>> Transfer::yield() {
    co_await port::sleep(context_.host.shard(), Duration(1));
    co_return unless_stopped();
}

void Transfer::enter(State state) {
    state_ = state;
    if (!is_stopped_) on_change_();
}

void Transfer::tick() {
    if (mesh_) mesh_->tick();
    if (file_ || state_ == State::Searching) wake_.notify();
}

void Transfer::set_rate(uint64_t rate) {
    order_.rate = rate;
    const uint64_t per_tick = (rate + swarm::kTicksPerSecond - 1) / swarm::kTicksPerSecond;
    if (exchange_) exchange_->set_rates({per_tick, per_tick});
}

void Transfer::make_exchange() {
    size_ = order_.manifest->file_bytes();
    exchange_.emplace(context_.host.self().id, *order_.manifest, context_.hash, order_.is_origin,
                      context_.prng.split());
    set_rate(order_.rate);
}

port::Task<Result<>> Transfer::prepare() {
    bool is_whole = order_.id.empty();
    if (is_whole) {
        if (!order_.manifest) order_.manifest = CO_TRY(co_await read_manifest());
        order_.id = context_.digits_of(order_.manifest->bytes().view());
    } else {
        is_whole = CO_TRY(co_await is_there());
    }
    Providers providers(context_, order_.id);
    if (!order_.manifest) CO_TRY(co_await search(providers));
    make_exchange();
    if (is_whole)
        for (uint32_t index = 0; exchange_->missing() > 0; ++index)
            exchange_->on_stored(index);
    else
        CO_TRY(co_await resume());
    CO_TRY(unless_stopped());
    had_source_ = context_.now();
    mesh_.emplace(context_, order_.id, *exchange_, std::move(providers), wake_);
    enter(is_whole ? State::Sharing : State::Fetching);
    co_return Result<>();
}

port::Task<Result<swarm::Manifest>> Transfer::read_manifest() {
    const auto file = CO_TRY(co_await context_.disk().open(order_.path, port::OpenMode::Read));
    size_ = CO_TRY(co_await file->size());
    if (size_ > swarm::kFileBytesMax)
        co_return fail(Errc::Limit, order_.path + " has more than 1 TiB (share-file-bytes-max)");
    std::string hashes;
    for (uint64_t offset = 0; offset < size_; offset += swarm::kPieceBytes) {
        CO_TRY(co_await yield());
        const Bytes piece = CO_TRY(co_await file->read(offset, swarm::kPieceBytes));
        hashes += context_.hash(piece.view());
        checked_ += piece.size();
    }
    const uint64_t size_after = CO_TRY(co_await file->size());
    if (checked_ != size_ || size_after != size_)
        co_return fail(Errc::Conflict, order_.path + " changed while it was read; try again");
    co_return swarm::Manifest::of(size_, hashes);
}

port::Task<Result<bool>> Transfer::is_there() {
    const auto found = co_await read_manifest();
    if (!found && found.error().code == Errc::NotFound) co_return false;
    if (!found) co_return std::unexpected(found.error());
    const bool is_same = context_.digits_of(found->bytes().view()) == order_.id;
    if (!is_same && !order_.replaces) co_return path_is_taken(order_.path);
    if (is_same) order_.manifest = *found;
    // A new version often keeps pieces of the old one.
    if (order_.twin.empty()) order_.twin = order_.path;
    co_return is_same;
}

port::Task<Result<>> Transfer::search(Providers& providers) {
    state_ = State::Searching;
    size_ = checked_ = 0;
    ManifestFetch fetch(context_, order_.id, providers, wake_);
    const Instant deadline = context_.now() + order_.wait.value_or(kWaitAtStart);
    while (!fetch.manifest()) {
        CO_TRY(unless_stopped());
        fetch.poll();
        if (!fetch.is_asking() && providers.has_tried_all() && context_.now() >= deadline)
            co_return fail(Errc::NotFound, "no agent within reach has the file " + order_.id +
                                               "; check the id, or add --wait");
        co_await wake_.wait();
    }
    order_.manifest = fetch.manifest();
    co_return Result<>();
}

std::string Transfer::folder() const { return order_.path.substr(0, order_.path.rfind('/') + 1); }

std::string Transfer::partial_path() const {
    const std::string name = order_.path.substr(folder().size());
    return folder() + "asterias-" + context_.digits_of(order_.id + name).substr(0, 32) + ".partial";
}

port::Task<Result<>> Transfer::resume() {
    state_ = State::Checking;
    const std::string partial = partial_path();
    auto opened = co_await context_.disk().open(partial, port::OpenMode::Create);
    if (!opened && opened.error().code == Errc::AlreadyExists) {
        if (!context_.is_own_file(partial))
            co_return fail(Errc::Conflict,
                           partial + " is a link, or no file of this user; delete it");
        opened = co_await context_.disk().open(partial, port::OpenMode::Write);
    }
    file_ = CO_TRY(std::move(opened));
    if (CO_TRY(co_await file_->size()) > size_)
        co_return fail(Errc::Conflict, partial + " is longer than the file; delete it");
    CO_TRY(co_await adopt_pieces(*file_));
    if (order_.twin.empty()) co_return Result<>();
    const auto twin = co_await context_.disk().open(order_.twin, port::OpenMode::Read);
    if (twin) CO_TRY(co_await adopt_pieces(**twin));
    co_return Result<>();
}

// `source` outlives the task.
port::Task<Result<>> Transfer::adopt_pieces(port::File& source) {
    for (uint32_t index = 0; index < order_.manifest->pieces(); ++index) {
        if (exchange_->holds(index)) continue;
        CO_TRY(co_await yield());
        checked_ = index * swarm::kPieceBytes;
        Bytes bytes = CO_TRY(co_await source.read(checked_, order_.manifest->bytes_of(index)));
        if (bytes.empty()) break;
        const swarm::Piece piece{index, std::move(bytes)};
        if (!exchange_->matches(piece)) continue;
        if (&source == file_.get())
            exchange_->on_stored(index);
        else
            CO_TRY(co_await store(piece));
    }
    co_return Result<>();
}

port::Task<Result<>> Transfer::serve() {
    for (;;) {
        CO_TRY(unless_stopped());
        mesh_->flush();
        const bool is_ending = state_ == State::Fetching && exchange_->missing() == 0;
        if (is_ending) {
            const bool is_right = CO_TRY(co_await read_back());
            if (is_right) CO_TRY(co_await install());
        } else if (state_ == State::Fetching) {
            if (exchange_->has_source())
                had_source_ = context_.now();
            else if (context_.now() > had_source_ + order_.wait.value_or(kWaitLater))
                co_return fail(Errc::NotFound,
                               "no agent within reach has the rest of the file; the same command "
                               "resumes from " +
                                   partial_path());
        }
        auto job = mesh_->take_job();
        if (!job) {
            if (state_ == State::Sharing && mesh_->size() == 0) file_.reset();
            if (!is_ending) co_await wake_.wait();
        } else if (auto* piece = std::get_if<swarm::Piece>(&*job)) {
            had_source_ = context_.now();
            CO_TRY(co_await store(std::move(*piece)));
        } else {
            CO_TRY(co_await upload(std::get<swarm::Work::Read>(*job)));
        }
    }
}

port::Task<Result<>> Transfer::store(swarm::Piece piece) {
    if (piece.bytes.size() != order_.manifest->bytes_of(piece.index))
        co_return fail(Errc::Corrupt, "the manifest of " + order_.id + " describes no file");
    const auto durability =
        ++writes_ % kWritesPerSync == 0 ? port::Durability::Synced : port::Durability::Volatile;
    std::vector<Bytes> bytes{std::move(piece.bytes)};
    CO_TRY(co_await file_->write(piece.index * swarm::kPieceBytes, std::move(bytes), durability));
    exchange_->on_stored(piece.index);
    co_return Result<>();
}

port::Task<Result<>> Transfer::upload(swarm::Work::Read read) {
    if (!file_) {
        auto opened = co_await context_.disk().open(order_.path, port::OpenMode::Read);
        if (!opened && opened.error().code == Errc::Limit) {  // no descriptor is free now
            mesh_->drop(read.to);
            co_return Result<>();
        }
        file_ = CO_TRY(std::move(opened));
    }
    Bytes bytes = CO_TRY(co_await file_->read(read.index * swarm::kPieceBytes,
                                              order_.manifest->bytes_of(read.index)));
    if (!exchange_->on_read(read.to, {read.index, std::move(bytes)}))
        co_return fail(Errc::Corrupt, "the file has changed on the disk; share or fetch it again");
    co_return Result<>();
}

port::Task<Result<bool>> Transfer::read_back() {
    if (read_back_ == 0) {
        CO_TRY(co_await file_->sync());
        // The name may lead to another file by now. Also, a program that is open for writing
        // cannot be run.
        file_ = CO_TRY(co_await context_.disk().open(partial_path(), port::OpenMode::Read));
    }
    CO_TRY(co_await yield());
    if (const uint32_t index = read_back_++; index < order_.manifest->pieces()) {
        Bytes bytes = CO_TRY(co_await file_->read(index * swarm::kPieceBytes, swarm::kPieceBytes));
        if (exchange_->matches({index, std::move(bytes)})) co_return false;
    } else {
        const uint64_t size = CO_TRY(co_await file_->size());
        if (size == size_) co_return true;
    }
    co_return fail(Errc::Corrupt,
                   partial_path() + " has changed during the download; fetch it again");
}

port::Task<Result<>> Transfer::install() {
    port::Disk& disk = context_.disk();
    if (!order_.replaces) {
        const auto other = co_await disk.open(order_.path, port::OpenMode::Read);
        if (other) co_return path_is_taken(order_.path);
        if (other.error().code != Errc::NotFound) co_return std::unexpected(other.error());
    }
    CO_TRY(unless_stopped());
    CO_TRY(co_await disk.rename(partial_path(), order_.path));
    CO_TRY(co_await disk.sync_directory(folder()));
    enter(State::Sharing);
    co_return Result<>();
}

dht::Holding Transfer::holding() const {
    if (state_ == State::Sharing) return dht::Holding::Whole;
    return state_ == State::Fetching ? dht::Holding::Part : dht::Holding::Nothing;
}

json::Object Transfer::describe() const {
    constexpr const char* kStates[] = {"checking", "searching", "fetching", "sharing", "failed"};
    const swarm::Totals totals = exchange_ ? exchange_->totals() : swarm::Totals();
    json::Object fields;
    fields.add("id", order_.id)
        .add("path", order_.path)
        .add("state", kStates[static_cast<size_t>(state_)])
        .add("bytes", size_)
        .add("done_bytes", state_ == State::Checking ? checked_ : totals.held)
        .add("received_bytes", totals.received)
        .add("sent_bytes", totals.sent)
        .add("pieces", exchange_ ? order_.manifest->pieces() : 0)
        .add("pieces_out", exchange_ ? exchange_->passed_on() : 0)
        .add("peers", mesh_ ? mesh_->size() : 0)
        .add("rate", order_.rate);
    if (error_) fields.add("error", error_->context).add("cause", to_string(error_->code));
    return fields;
}

}  // namespace asterias::sharing
