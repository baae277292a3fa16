#include "service/sharing/shelf.h"

#include "base/text.h"
#include "port/co_try.h"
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
    auto fields(this auto& m) {
        return std::tie(m.format, m.path, m.id, m.rate, m.is_origin, m.manifest);
    }
};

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

}  // namespace asterias::sharing
