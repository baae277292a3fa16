#include "service/sharing/files.h"

#include <algorithm>

#include "base/text.h"
#include "port/co_try.h"
#include "service/sharing/dht.h"
#include "wire/members.h"

namespace asterias::sharing {
namespace {

constexpr uint8_t kRecordFormat = 1;
constexpr Duration kRestoreEvery = milliseconds(5);  // each one is announced

struct Record {
    uint8_t format = 0;
    std::string path, id;
    uint64_t rate = 0;
    bool is_origin = false;
    Bytes manifest;
    WIRE_FIELDS(format, path, id, rate, is_origin, manifest)
};

constexpr Duration kGuestTimeout = seconds(15);
constexpr uint64_t kRateMax = uint64_t{1} << 40;

Result<Order> order_of(const agent::Words& arguments) {
    const std::string& path = arguments[0];
    if (!path.starts_with('/') || path.ends_with('/') || path.contains('\0'))
        return fail(Errc::InvalidArgument, "the agent needs the absolute path of a file");
    const uint64_t rate = TRY(number_of("the rate", arguments[1], kRateMax));
    return Order{.path = path, .rate = rate};
}

bool is_under_way(const Transfer& transfer) { return transfer.state() < Transfer::State::Sharing; }

port::Task<> run_to_end(std::shared_ptr<Transfer> transfer) { co_await transfer->run(); }

}  // namespace

SharedFileRecords::SharedFileRecords(Context& context)
    : context_(context),
      folder_(context.host.directory() + "/shares"),
      changed_(context.host.shard()) {}

void SharedFileRecords::stop() {
    is_stopped_ = true;
    changed_.notify();
}

void SharedFileRecords::keep(const Order& order) {
    changes_[order.path] = members::encode(Record{kRecordFormat, order.path, order.id, order.rate,
                                                  order.is_origin, order.manifest->bytes()});
    changed_.notify();
}

void SharedFileRecords::forget(const std::string& path) {
    changes_[path].reset();
    changed_.notify();
}

port::Task<> SharedFileRecords::run(std::function<void(Order)> restore) {
    const auto warn = [this](const std::string& name, const Error& error) {
        context_.host.log().warn(
            without_controls("the record " + folder_ + "/" + name + ": " + error.context));
    };
    const auto names = co_await context_.disk().list(folder_);
    for (const std::string& name : names.value_or(std::vector<std::string>())) {
        if (name.contains('.')) continue;  // a write was interrupted
        const auto order = co_await load(name);
        if (is_stopped_) break;
        if (!order) warn(name, order.error());
        if (!order || changes_.contains(order->path)) continue;
        restore(*order);
        changes_.erase(order->path);
        co_await port::sleep(context_.host.shard(), kRestoreEvery);
    }
    while (!is_stopped_ || !changes_.empty()) {
        if (changes_.empty()) {
            co_await changed_.wait();
            continue;
        }
        const auto change = changes_.extract(changes_.begin());
        writing_ = change.key();
        const std::string name = context_.digits_of(writing_);
        const auto written = co_await write(name, change.mapped());
        if (!written && written.error().code != Errc::NotFound) warn(name, written.error());
        writing_.clear();
    }
}

port::Task<Result<Order>> SharedFileRecords::load(std::string name) {
    const Bytes bytes = CO_TRY(co_await port::read_file(context_.disk(), folder_ + "/" + name));
    const Record record = members::decode<Record>(bytes).value_or(Record());
    const auto manifest = swarm::Manifest::parse(record.manifest);
    if (record.format != kRecordFormat || !manifest || context_.digits_of(record.path) != name ||
        context_.digits_of(record.manifest.view()) != record.id)
        co_return fail(Errc::Corrupt, "it is damaged, or has the format of a later version");
    const auto file = co_await context_.disk().open(record.path, port::OpenMode::Read);
    if (!file && file.error().code != Errc::NotFound) co_return std::unexpected(file.error());
    if (!file || co_await (*file)->size() != manifest->file_bytes()) {
        changes_.try_emplace(record.path);
        co_return fail(Errc::NotFound, record.path + " is gone or has changed, and is not shared");
    }
    co_return Order{.path = record.path,
                    .rate = record.rate,
                    .is_origin = record.is_origin,
                    .manifest = manifest};
}

port::Task<Result<>> SharedFileRecords::write(std::string name, std::optional<Bytes> record) {
    port::Disk& disk = context_.disk();
    if (!record) {
        CO_TRY(co_await disk.remove(folder_ + "/" + name));
        co_return co_await disk.sync_directory(folder_);
    }
    CO_TRY(co_await disk.create_directories(folder_));
    CO_TRY(co_await disk.sync_directory(context_.host.directory()));
    co_return co_await port::replace_file(disk, folder_, name, *record);
}

Files::Files(agent::Host& host, Dht& dht, swarm::Hash hash, IsOwnFile is_own_file)
    : context_{host,
               dht,
               hash,
               is_own_file,
               Prng(host.shard().entropy().next()),
               host.metrics().counter("asterias_agent_share_sent_bytes_total",
                                      "Bytes of the pieces that were sent"),
               host.metrics().counter("asterias_agent_share_received_bytes_total",
                                      "Bytes of the pieces that were received and right"),
               host.metrics().counter("asterias_agent_share_wrong_pieces_total",
                                      "Pieces that did not match their hash")},
      scope_(host.shard()),
      file_records_(context_) {
    host.attach(agent::Channel::Pieces, *this);
    const auto run = [this](auto method) {
        return [this, method](const agent::Words& arguments, const agent::Reply& reply) {
            reply((this->*method)(arguments));
        };
    };
    host.add_command("share", {2, 2, run(&Files::share)});
    host.add_command("fetch", {5, 5, run(&Files::fetch)});
    host.add_command("shares", {0, 1, run(&Files::list)});
    host.add_command("unshare", {1, 1, run(&Files::unshare)});
    scope_.spawn("sharing.shelf", file_records_.run([this](Order order) {
        if (!transfers_.contains(order.path)) std::ignore = start(std::move(order));
    }));
}

port::Task<> Files::close() {
    guests_.clear();
    for (const auto& [path, transfer] : transfers_)
        transfer->stop();
    file_records_.stop();
    co_await scope_.close();
}

Result<std::string> Files::share(const agent::Words& arguments) {
    Order order = TRY(order_of(arguments));
    order.is_origin = true;
    return start(std::move(order));
}

Result<std::string> Files::fetch(const agent::Words& arguments) {
    Order order = TRY(order_of(arguments));
    order.id = arguments[2];
    if (order.id.size() != 2 * swarm::kHashBytes ||
        order.id.find_first_not_of("0123456789abcdef") != std::string::npos)
        return fail(Errc::InvalidArgument,
                    "an id is the 64 hexadecimal digits that `asterias share` prints");
    if (const uint64_t ms = TRY(number_of("the wait in ms", arguments[3], dht::kLifeMsMax)))
        order.wait = milliseconds(ms);
    order.replaces = arguments[4] == "replace";
    for (const auto& [path, other] : transfers_) {
        const bool is_same_file = other->order().id == order.id;
        if (is_same_file && path != order.path && is_under_way(*other))
            return fail(Errc::Conflict,
                        "this file is being fetched to " + path + "; wait for that");
        // A refused fetch must not end the sharing of the file that is in its way.
        if (!is_same_file && path == order.path && arguments[4] == "keep" &&
            other->state() == Transfer::State::Sharing)
            return fail(Errc::Conflict, path +
                                            " is shared as another file; give another path, "
                                            "or add --replace");
    }
    if (const Transfer* twin = holder_of(order.id); twin && twin->order().path != order.path) {
        order.manifest = twin->order().manifest;
        order.twin = twin->order().path;
    }
    return start(std::move(order));
}

Result<std::string> Files::start(Order order) {
    const std::string path = order.path;
    if (const auto old = transfers_.find(path); old != transfers_.end()) {
        Transfer& transfer = *old->second;
        if (!is_under_way(transfer)) {
            remove(path);
        } else if (transfer.order().id == order.id) {
            transfer.set_rate(order.rate);
            return describe(transfer).text();
        } else {
            return fail(Errc::Conflict,
                        path + " is busy; `asterias share --stop` ends its transfer");
        }
    }
    if (transfers_.size() >= kFilesMax)
        std::erase_if(transfers_, [](const auto& each) {
            return each.second->state() == Transfer::State::Failed;
        });
    if (transfers_.size() >= kFilesMax)
        return fail(Errc::Limit, "this agent shares " + std::to_string(kFilesMax) +
                                     " files (share-files-max); use `asterias share --stop`");
    const auto transfer = std::make_shared<Transfer>(
        context_, std::move(order), [this, path] { on_change(transfers_.at(path)->order()); });
    transfers_[path] = transfer;
    scope_.spawn("sharing.transfer", run_to_end(transfer));
    return describe(*transfer).text();
}

void Files::remove(const std::string& path) {
    const auto gone = transfers_.extract(path);
    gone.mapped()->stop();
    on_change(gone.mapped()->order());
}

Result<std::string> Files::list(const agent::Words& arguments) {
    if (arguments.empty()) {
        const auto row = [this](const auto& each) { return describe(*each.second); };
        return json::Object().add("files", json::Array::of(transfers_, row)).text();
    }
    const auto found = transfers_.find(arguments[0]);
    if (found != transfers_.end()) return describe(*found->second).text();
    return fail(Errc::NotFound, "the transfer of " + arguments[0] + " was stopped");
}

Result<std::string> Files::unshare(const agent::Words& arguments) {
    std::vector<std::string> paths;
    for (const auto& [path, transfer] : transfers_)
        if (path == arguments[0] || transfer->order().id == arguments[0]) paths.push_back(path);
    for (const std::string& path : paths)
        remove(path);
    return json::Object().add("stopped", json::Array::of(paths)).text();
}

json::Object Files::describe(const Transfer& transfer) const {
    const Order& order = transfer.order();
    const bool is_hidden = order.is_origin && announcing_.contains(order.id);
    return transfer.describe().add("ready", transfer.state() == Transfer::State::Sharing &&
                                                !is_hidden && !file_records_.is_behind(order.path));
}

Transfer* Files::holder_of(const std::string& id) const {
    Transfer* best = nullptr;
    for (const auto& [path, transfer] : transfers_)
        if (transfer->order().id == id &&
            transfer->holding() > (best ? best->holding() : dht::Holding::Nothing))
            best = transfer.get();
    return best;
}

void Files::on_change(const Order& order) {
    const auto found = transfers_.find(order.path);
    if (found != transfers_.end() && found->second->state() == Transfer::State::Sharing)
        file_records_.keep(order);
    else
        file_records_.forget(order.path);
    if (!order.manifest) return;
    const Transfer* holder = holder_of(order.id);
    context_.dht.provide(
        position_of(order.id), holder ? holder->holding() : dht::Holding::Nothing,
        [this, mark = announcing_.insert(order.id)](const auto&) { announcing_.erase(mark); });
}

void Files::on_stream(NodeId from, std::unique_ptr<agent::Stream> stream) {
    size_t links = guests_.size();
    for (const auto& [path, transfer] : transfers_)
        if (const Mesh* mesh = transfer->mesh()) links += mesh->size();
    if (links >= kLinksMax) return;
    Link::Owner& owner = *this;
    auto link = std::make_unique<Link>(from, std::move(stream), owner);
    Guest& guest = guests_[link.get()];
    guest = {std::move(link), context_.now() + kGuestTimeout};
}

void Files::on_message(Link& link, const swarm::Message& message) {
    auto guest = guests_.extract(&link);
    if (const auto* join = std::get_if<swarm::Join>(&message)) {
        if (Transfer* holder = holder_of(join->id))
            holder->mesh()->accept(std::move(guest.mapped().link));
        return;
    }
    const auto* ask = std::get_if<swarm::AskManifest>(&message);
    const Transfer* holder = ask ? holder_of(ask->id) : nullptr;
    if (!holder || link.unsent() > swarm::kManifestPartBytes) return;
    const Bytes& manifest = holder->order().manifest->bytes();
    if (ask->offset >= manifest.size()) return;
    const size_t left = manifest.size() - ask->offset;
    const size_t count = std::min(left, swarm::kManifestPartBytes);
    link.send(swarm::ManifestPart{count == left, manifest.slice(ask->offset, count)});
    guest.mapped().deadline = context_.now() + kGuestTimeout;
    guests_.insert(std::move(guest));
}

void Files::on_member(const agent::Member& member) {
    if (member.is_living()) return;
    for (const auto& [path, transfer] : transfers_)
        if (Mesh* mesh = transfer->mesh()) mesh->drop(member.id);
}

void Files::tick() {
    std::erase_if(guests_, [&](const auto& each) { return each.second.deadline < context_.now(); });
    for (const auto& [path, transfer] : transfers_)
        transfer->tick();
}

}  // namespace asterias::sharing
