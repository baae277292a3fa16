#include "tool/transfer/transfer_ledger.h"

#include "wire/rdb/output.h"

namespace asterias::app {
namespace {
constexpr uint8_t kCheckpoint = 1, kProblem = 2;
}  // namespace

void Ledger::append(const wire::Writer& record) {
    rdb::write_string(file_.tail(), record.view());
    file_.tail().u64(rdb::crc64(record.view()));
}

Result<> Ledger::read(const std::function<void(wire::Reader, uint64_t)>& visit) {
    TRY(file_.flush());
    rdb::Input in(file_.source(0, file_.size()));
    for (std::string record; in.string(record) && in.little(8) == rdb::crc64(record) && in.ok();)
        visit(wire::Reader(Bytes::copy(record)), in.offset());
    return !in.ok() && in.status().error().code == Errc::Io ? in.status() : Result<>();
}

Result<std::optional<wire::Reader>> Ledger::begin(bool resume) {
    std::optional<wire::Reader> last;
    uint64_t kept = 0;
    if (resume)
        TRY(read([&](wire::Reader record, uint64_t end) {
            if (record.u8() != kCheckpoint) return;
            last = std::move(record);
            kept = end;
        }));
    if (last && last->bytes().view() != job_)
        return fail(Errc::InvalidArgument,
                    "the interrupted run had another file, another cluster or other options. Leave "
                    "out --resume to start from the beginning");
    problems_ = last ? last->varint() : 0;
    TRY(file_.truncate(kept));
    return last;
}

Result<> Ledger::checkpoint(const wire::Writer& state) {
    append(wire::Writer().u8(kCheckpoint).bytes(job_).varint(problems_).raw(state.view()));
    return file_.flush();
}

Result<> Ledger::add(const Problem& problem) {
    ++problems_;
    wire::Writer record;
    record.u8(kProblem).u8(problem.database.has_value());
    if (problem.database) record.varint(*problem.database);
    append(record.bytes(problem.key).bytes(problem.reason));
    return file_.spill();
}

Result<> Ledger::for_each(const std::function<void(const Problem&)>& visit) {
    return read([&](wire::Reader record, uint64_t) {
        if (record.u8() != kProblem) return;
        const auto database = record.u8() ? std::optional(record.varint()) : std::nullopt;
        visit({database, record.bytes().str(), record.bytes().str()});
    });
}

}  // namespace asterias::app
