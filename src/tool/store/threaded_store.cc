#include "tool/store/threaded_store.h"

#include <algorithm>
#include <cctype>
#include <sched.h>

#include "port/co_try.h"
#include "tool/store/rclone.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::app {
namespace {

// The header of a directory is read before every change, because that costs nearly nothing.
constexpr Duration kRemoteHeaderTime = seconds(30);
constexpr size_t kNameBytesMost = 511;

// Names also come from files of the store, which may be forged if it is not encrypted.
Result<> check_file_name(std::string_view name) {
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) || std::string_view("-_./").contains(static_cast<char>(c));
    };
    if (!name.empty() && name.size() <= kNameBytesMost && !name.starts_with('/') &&
        !name.contains("..") && std::ranges::all_of(name, is_plain))
        return {};
    return fail(Errc::Corrupt, "a file of the backups has an invalid name");
}

// Each name takes a request, and all of them have one deadline.
constexpr size_t kNamesPerRemoval = 64;

// Such a thread, and the rclone that it starts, has its share of the CPU, but never interrupts a
// shard when it wakes up. With a lower priority, a busy node would fall behind for good.
void run_as_batch() {
    const sched_param none{};
    ::sched_setscheduler(0, SCHED_BATCH, &none);
}

}  // namespace

std::unexpected<Error> SealedStore::about(const std::string& name, Error error) {
    const std::lock_guard lock(mutex_);
    header_due_ = {};
    if (error.code == Errc::InvalidArgument) error.code = Errc::Io;
    const std::string& target = parts_.target;
    if (!error.context.contains(target))
        error.context = target + (target.ends_with('/') ? "" : "/") + name + ": " + error.context;
    if (error.code == Errc::Io && !parts_.warning.empty())
        error.context += ". Note that " + parts_.warning;
    return std::unexpected(std::move(error));
}

Result<> SealedStore::check_header() {
    const auto stored = parts_.files->has_content(kStoreHeader, parts_.header);
    if (!stored && stored.error().code != Errc::NotFound)
        return about(kStoreHeader, stored.error());
    if (!stored)
        return about(kStoreHeader, {Errc::Io,
                                    "it is missing, so the store is not mounted, is "
                                    "failing, was deleted, or is not shared by all nodes"});
    if (!*stored)
        return about(kStoreHeader, {Errc::Io,
                                    "it was replaced. Put your copy of it back, or run "
                                    "asterias backup schedule with a new store"});
    const std::lock_guard lock(mutex_);
    if (is_remote(parts_.target)) header_due_ = Clock::now() + kRemoteHeaderTime;
    return {};
}

Result<> SealedStore::check_header_if_due() {
    std::unique_lock lock(mutex_);
    if (Clock::now() < header_due_) return {};
    lock.unlock();
    return check_header();
}

// An earlier attempt that still runs could tear or delete the file after this one has succeeded.
Result<> SealedStore::put(const std::string& name, const Bytes& plain) {
    TRY(check_file_name(name));
    if (plain.size() > kStoredFileBytesMost - kStoredFileBytesMost / 64)
        return fail(Errc::Limit, name + " is too large (backup-manifest-bytes-max)");
    std::unique_lock lock(mutex_);
    const bool is_only = writing_.insert(name).second;
    lock.unlock();
    if (!is_only) return about(name, {Errc::Io, "an earlier attempt to write it has not ended"});
    auto written = write(name, plain);
    lock.lock();
    writing_.erase(name);
    return written;
}

Result<> SealedStore::write(const std::string& name, const Bytes& plain) {
    TRY(check_header_if_due());
    const Bytes sealed = parts_.seal.close_quickly(wire::Writer().bytes(name).take(), plain);
    if (const auto put = parts_.files->put(name, sealed); !put) return about(name, put.error());
    const auto stored = parts_.files->has_content(name, sealed);
    if (stored && *stored) return {};
    if (!stored && stored.error().code == Errc::Closed) return about(name, stored.error());
    return about(name, {Errc::Io, "it cannot be read back: " +
                                      (stored ? "it has other bytes" : stored.error().context)});
}

Result<Bytes> SealedStore::get(const std::string& name) {
    TRY(check_file_name(name));
    auto stored = parts_.files->get(name);
    if (!stored && stored.error().code == Errc::NotFound) {
        TRY(check_header());
        stored = parts_.files->get(name);
        if (!stored && stored.error().code == Errc::NotFound)
            stored.error().context = "it is missing";
    }
    if (stored) stored = parts_.seal.open(*stored, kStoredFileBytesMost);
    if (!stored) return about(name, stored.error());
    wire::Reader in(*stored);
    if (in.text() != name)
        return about(name, {Errc::Corrupt, "it has the content of another file"});
    return in.raw(in.remaining());
}

Result<Store::Sizes> SealedStore::list(const std::string& folder) {
    TRY(check_file_name(folder));
    auto listed = parts_.files->list(folder);
    if (!listed) return about(folder, listed.error());
    if (listed->empty()) TRY(check_header());
    std::erase_if(*listed, [](const auto& file) { return !check_file_name(file.first); });
    return listed;
}

Result<> SealedStore::remove(const Store::Names& names) {
    if (names.empty()) return {};
    for (const std::string& name : names)
        TRY(check_file_name(name));
    TRY(check_header_if_due());
    if (const auto done = parts_.files->remove(names); !done) return about("", done.error());
    return {};
}

// What the threads use. They may outlive the store.
struct ThreadedStore::Shared {
    explicit Shared(SealedStore::SealedStoreParts parts) : store(std::move(parts)) {}

    // Runs a call, unless it has ended meanwhile.
    void work(uint64_t call) {
        std::unique_lock lock(mutex);
        auto entry = queued.extract(call);
        if (!entry) return;
        ++running;
        lock.unlock();
        run_as_batch();
        Result<StoreOutcome> outcome = entry.mapped()(store);
        lock.lock();
        --running;
        idle.notify_all();
        if (!shard) return;
        shard->submit(shard->id(), [owner = owner, call, outcome = std::move(outcome)]() mutable {
            if (const auto alive = owner.lock()) alive->finish(call, std::move(outcome));
        });
    }

    SealedStore store;
    std::weak_ptr<ThreadedStore> owner;
    std::mutex mutex;
    std::condition_variable idle;
    port::Shard* shard = nullptr;  // null after close()
    std::map<uint64_t, Work> queued;
    size_t running = 0;
};

Result<std::shared_ptr<ThreadedStore>> ThreadedStore::open(port::Shard& shard,
                                                           const Ticket& ticket) {
    const auto seal = archive::Seal::with_secret(ticket.header, ticket.secret);
    if (!seal) return fail(seal.error().code, "the keys of the store: " + seal.error().context);
    const auto shared = std::make_shared<Shared>(
        SealedStore::SealedStoreParts{store_of(ticket, kStoreCallTime), ticket.target,
                                      ticket.header, *seal, warning_of_expiry(ticket.remote)});
    try {
        std::shared_ptr<ThreadedStore> self(new ThreadedStore(shard, ticket.target, shared));
        shared->owner = self;
        shared->shard = &shard;
        return self;
    } catch (const std::system_error&) {
        return fail(Errc::Limit, "the node cannot start another thread");
    }
}

ThreadedStore::ThreadedStore(port::Shard& shard, std::string target, std::shared_ptr<Shared> shared)
    : shard_(shard),
      target_(std::move(target)),
      shared_(std::move(shared)),
      threads_(std::make_shared<runtime::Workers>("ast-store", kStoreThreads)) {}

ThreadedStore::~ThreadedStore() {
    close();
    std::unique_lock lock(shared_->mutex);
    const bool is_idle = shared_->running == 0;
    lock.unlock();
    if (!is_idle)
        runtime::start_helper([threads = std::move(threads_)] { threads->join(); }).detach();
}

void ThreadedStore::close() {
    if (std::exchange(is_closed_, true)) return;
    {
        const std::lock_guard lock(shared_->mutex);
        shared_->shard = nullptr;
        shared_->queued.clear();
    }
    shared_->store.cancel();
    while (!waiting_.empty())
        finish(waiting_.begin()->first, fail(Errc::Closed, "the store is closed"));
}

void ThreadedStore::wait_for_threads(Duration most) {
    std::unique_lock lock(shared_->mutex);
    shared_->idle.wait_for(lock, most, [this] { return shared_->running == 0; });
}

void ThreadedStore::finish(uint64_t call, Result<StoreOutcome> outcome) {
    if (const auto entry = waiting_.extract(call)) entry.mapped()->set(std::move(outcome));
}

port::Task<Result<ThreadedStore::StoreOutcome>> ThreadedStore::run(Work work) {
    if (is_closed_) co_return fail(Errc::Closed, "the store is closed");
    // A call that ends before a thread has taken it frees its content, and does nothing.
    struct QueuedStoreCall {
        std::shared_ptr<ThreadedStore> self;
        uint64_t id;
        port::TimerId timer{};
        ~QueuedStoreCall() {
            self->shard_.timers().cancel(timer);
            self->waiting_.erase(id);
            const std::lock_guard lock(self->shared_->mutex);
            self->shared_->queued.erase(id);
        }
    } call{shared_from_this(), ++calls_};
    port::OneShot<Result<StoreOutcome>> done(shard_);
    waiting_[call.id] = &done;
    call.timer = shard_.timers().after(kStoreCallTime, [this, id = call.id] {
        finish(id, fail(Errc::Timeout, target_ + " has not answered (schedule-store-timeout)"));
    });
    {
        const std::lock_guard lock(shared_->mutex);
        shared_->queued[call.id] = std::move(work);
    }
    threads_->push([shared = shared_, id = call.id] { shared->work(id); });
    co_return co_await done;
}

port::Task<Result<>> ThreadedStore::put(std::string name, Bytes plain) {
    Work work = [name, plain](SealedStore& store) -> Result<StoreOutcome> {
        TRY(store.put(name, plain));
        return StoreOutcome();
    };
    CO_TRY(co_await run(std::move(work)));
    co_return Result<>();
}

port::Task<Result<Bytes>> ThreadedStore::get(std::string name) {
    Work work = [name](SealedStore& store) -> Result<StoreOutcome> {
        return StoreOutcome{.content = TRY(store.get(name))};
    };
    StoreOutcome outcome = CO_TRY(co_await run(std::move(work)));
    co_return std::move(outcome.content);
}

port::Task<Result<port::ObjectStore::Sizes>> ThreadedStore::list(std::string folder) {
    Work work = [folder](SealedStore& store) -> Result<StoreOutcome> {
        return StoreOutcome{.sizes = TRY(store.list(folder))};
    };
    StoreOutcome outcome = CO_TRY(co_await run(std::move(work)));
    co_return std::move(outcome.sizes);
}

port::Task<Result<>> ThreadedStore::remove(std::vector<std::string> names) {
    const auto self = shared_from_this();
    for (std::span left = names; !left.empty();) {
        const auto first = left.first(std::min(left.size(), kNamesPerRemoval));
        left = left.subspan(first.size());
        const Store::Names some(first.begin(), first.end());
        Work work = [some](SealedStore& store) -> Result<StoreOutcome> {
            TRY(store.remove(some));
            return StoreOutcome();
        };
        CO_TRY(co_await run(std::move(work)));
    }
    co_return Result<>();
}

}  // namespace asterias::app
