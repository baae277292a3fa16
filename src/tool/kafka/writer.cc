#include "tool/kafka/writer.h"

#include <algorithm>

#include "facet/topic_commands/limits.def"
#include "tool/kafka/target.h"

namespace asterias::app::from_kafka {
namespace {

// A batch has a quarter of this size, which is well below what consumers fetch by default.
constexpr size_t kCommandBytes = 1024 * 1024;

struct Cut {
    size_t end = 0, bytes = 0;
};

// Finds the end of the batch that begins at `first`. A batch has only one append time.
Cut cut_batch(const Chunk& chunk, size_t first, size_t bytes_max) {
    const records::Record& base = chunk.records[first];
    const bool is_stamped = chunk.has_append_time[first];
    Cut cut{first + 1, records::kHeadBytes + encoded_bytes(base)};
    for (; cut.end < chunk.records.size(); ++cut.end) {
        const records::Record& record = chunk.records[cut.end];
        const size_t bytes = cut.bytes + encoded_bytes(record);
        if (bytes > bytes_max || record.offset - base.offset >= INT32_MAX ||
            chunk.has_append_time[cut.end] != is_stamped ||
            (is_stamped && record.timestamp != base.timestamp))
            break;
        cut.bytes = bytes;
    }
    return cut;
}

Result<> check_step(const resp::Value& reply, const Chunk& chunk, int64_t to) {
    const auto end = end_in_reply(reply);
    if (!end)
        return fail(end.error().code, name_of(chunk.partition) + " cannot be copied up to " +
                                          std::to_string(to) + ": " + end.error().context);
    if (*end == to) return {};
    return fail(kEndMoved, name_of(chunk.partition) + " ends at " + std::to_string(reply.integer) +
                               " in the cluster, which is not where this import left it");
}

// Sends the first command of each chunk together, then the second of each, and so on.
Result<> write_chunks(Link& link, const std::string& origin, std::vector<Chunk> chunks) {
    const size_t bytes_max = std::min<size_t>(kCommandBytes, link.cluster().value_bytes_max / 2);
    std::vector<std::vector<ImportStep>> steps;
    steps.reserve(chunks.size());
    for (Chunk& chunk : chunks) {
        steps.push_back(steps_of(chunk, origin, bytes_max));
        chunk.records.clear();
    }
    for (size_t turn = 0;; ++turn) {
        std::vector<Link::Command> commands;
        std::vector<size_t> owners;
        for (size_t i = 0; i < steps.size(); ++i) {
            if (turn >= steps[i].size()) continue;
            commands.push_back(std::move(steps[i][turn].command));
            owners.push_back(i);
        }
        if (commands.empty()) return {};
        const auto replies = TRY(ask_many(link, std::move(commands)));
        for (size_t i = 0; i < owners.size(); ++i)
            TRY(check_step(replies[i], chunks[owners[i]], steps[owners[i]][turn].to));
    }
}

}  // namespace

size_t encoded_bytes(const records::Record& record) {
    const auto size = [](const std::optional<Bytes>& text) { return text ? text->size() : 0; };
    size_t bytes = 36 + size(record.key) + size(record.value);
    for (const records::Header& header : record.headers)
        bytes += 10 + header.name.size() + size(header.value);
    return bytes;
}

std::vector<ImportStep> steps_of(const Chunk& chunk, const std::string& origin, size_t bytes_max) {
    std::vector<ImportStep> steps;
    std::string batches;
    size_t bytes = 0, count = 0;
    const auto finish_step = [&](int64_t to) {
        Link::Command command = import_command(chunk.partition, origin);
        command.insert(
            command.end(),
            {"FROM", std::to_string(steps.empty() ? chunk.from : steps.back().to), "TO",
             std::to_string(to), "FIRST", std::to_string(std::min(chunk.start, to)), "BATCHES"});
        command.push_back(std::exchange(batches, {}));
        steps.push_back({std::move(command), to});
        bytes = count = 0;
    };
    for (size_t first = 0; first < chunk.records.size();) {
        const Cut cut = cut_batch(chunk, first, bytes_max / 4);
        if (count == topic_commands::kImportBatchesMax ||
            (count > 0 && bytes + cut.bytes > bytes_max))
            finish_step(chunk.records[first - 1].offset + 1);
        const auto own = std::span(chunk.records).subspan(first, cut.end - first);
        Bytes batch = records::build_copy(own, chunk.codec);
        if (chunk.has_append_time[first])
            batch = records::with_append_time(batch, own[0].timestamp);
        batches += batch.view();
        bytes += cut.bytes;
        ++count;
        first = cut.end;
    }
    finish_step(chunk.to);
    return steps;
}

Result<> Writer::write(std::vector<Chunk> chunks) {
    TRY(wait());
    std::vector<std::vector<Chunk>> shares(links_.size());
    std::vector<size_t> loads(links_.size());
    for (Chunk& chunk : chunks) {
        const auto least = std::ranges::min_element(loads);
        *least += 1 + chunk.records.size();
        shares[least - loads.begin()].push_back(std::move(chunk));
    }
    for (size_t i = 0; i < shares.size() && !shares[i].empty(); ++i)
        running_.push_back(std::async(std::launch::async, write_chunks, std::ref(links_[i]),
                                      std::cref(origin_), std::move(shares[i])));
    return {};
}

Result<> Writer::wait() {
    Result<> all;
    for (auto& one : std::exchange(running_, {}))
        if (Result<> written = one.get(); !written) all = std::move(written);
    return all;
}

}  // namespace asterias::app::from_kafka
