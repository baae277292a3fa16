#include "core/backup/layout.h"

#include <algorithm>

#include "base/ascii.h"
#include "wire/text.h"

namespace asterias::backup {
namespace {

struct Rows {
    std::vector<stream::Row> rows;
    WIRE_FIELDS(rows)
};

uint64_t decimal(std::string_view word) { return to_number(word).value_or(0); }
uint64_t hexadecimal(std::string_view word) { return to_number<uint64_t>(word, 16).value_or(0); }

template <typename Items, typename Key>
bool ascends(const Items& items, Key key) {
    return std::ranges::adjacent_find(items, std::greater_equal<>(), key) == items.end();
}

bool is_whole(const Base& base) {
    return base.group && base.from <= base.through && ascends(base.chunks, &Chunk::from) &&
           (base.chunks.empty() || base.chunks.front().from.empty());
}

template <typename T>
Bytes encode_file(const T& value, size_t bytes_expected) {
    wire::Writer out(bytes_expected + 20 * value.lineage.stamps.size());
    out.u8(stream::kFormat);
    members::write_member(out, value);
    if (!value.lineage.stamps.empty()) members::write_member(out, value.lineage);
    return out.take();
}

// Unlike stream::decode(), this refuses a file that ends between two members.
template <typename T>
Result<T> decode_file(const Bytes& bytes) {
    if (!bytes.empty() && bytes[0] != stream::kFormat)
        return fail(Errc::Unsupported, "the file has the format " + std::to_string(bytes[0]) +
                                           ", which needs a newer version of asterias");
    wire::Reader in(bytes);
    in.u8();
    T value;
    members::read_member(in, value);
    if constexpr (requires { value.lineage; }) {
        if (!in.at_end()) members::read_member(in, value.lineage);
    }
    if (!in.ok()) return fail(Errc::Corrupt, "the file is cut short");
    return value;
}

constexpr int kDrawnBits = 32;

// Shifts rise, so the forgotten ones are below all that a full lineage has.
bool covers(const stream::Lineage& lineage, const stream::Stamp& stamp) {
    return lineage.has(stamp) ||
           (lineage.is_full() &&
            stamp.author < std::ranges::min(lineage.stamps, {}, &stream::Stamp::author).author);
}

}  // namespace

const Base* Backup::base_of(GroupId group) const {
    const auto found = std::ranges::lower_bound(bases, group, {}, &Base::group);
    return found != bases.end() && found->group == group ? &*found : nullptr;
}

// Numbers have leading zeros, so that a listing shows the files in their order.
std::string text_of_timeline(uint64_t timeline) { return wire::zero_padded(timeline, 16, 16); }
std::string timeline_folder(uint64_t timeline) { return "stream/" + text_of_timeline(timeline); }
std::string chunks_folder(uint64_t timeline) { return timeline_folder(timeline) + "/chunks"; }
std::string segments_folder(uint64_t timeline) { return timeline_folder(timeline) + "/segments"; }

std::string folder_of_segment(uint64_t timeline, uint64_t number) {
    return segments_folder(timeline) + "/" + wire::zero_padded(number / kSegmentsOfFolder, 6);
}

std::string file_of(const BackupName& backup) {
    return std::string(kBackupsFolder) + "/" + text_of_timeline(backup.timeline) + "-" +
           wire::zero_padded(backup.id, 6);
}

std::string file_of(const SegmentName& segment) {
    return folder_of_segment(segment.timeline, segment.number) + "/" +
           wire::zero_padded(segment.number, 10) + "-" + std::to_string(segment.shift) + "-" +
           std::to_string(static_cast<uint64_t>(segment.time_ms));
}

std::string file_of(uint64_t timeline, const Chunk& chunk) {
    return chunks_folder(timeline) + "/" + wire::zero_padded(chunk.backup, 6) + "/" +
           wire::zero_padded(chunk.number, 6);
}

std::optional<BackupName> backup_named(std::string_view file) {
    const auto words = wire::split(file, "/-");
    if (words.size() != 4) return std::nullopt;
    const BackupName name{hexadecimal(words[2]), decimal(words[3])};
    return file_of(name) == file ? std::optional(name) : std::nullopt;
}

std::optional<SegmentName> segment_named(std::string_view file) {
    const auto words = wire::split(file, "/-");
    if (words.size() != 7) return std::nullopt;
    const SegmentName name{hexadecimal(words[1]), decimal(words[4]), decimal(words[5]),
                           static_cast<int64_t>(decimal(words[6]))};
    return file_of(name) == file ? std::optional(name) : std::nullopt;
}

std::optional<Chunk> chunk_named(std::string_view file) {
    const auto words = wire::split(file, "/-");
    if (words.size() != 5) return std::nullopt;
    const Chunk chunk{.backup = decimal(words[3]), .number = decimal(words[4])};
    return file_of(hexadecimal(words[1]), chunk) == file ? std::optional(chunk) : std::nullopt;
}

Bytes encode(const Backup& backup) { return encode_file(backup, 64); }

Bytes encode(const Segment& segment) {
    size_t bytes = 64;
    for (const stream::Moment& moment : segment.moments)
        bytes += bytes_of(moment);
    for (const stream::Run& run : segment.runs)
        bytes += bytes_of(run);
    return encode_file(segment, bytes);
}

Bytes encode_rows(const std::vector<stream::Row>& rows) {
    size_t bytes = 16;
    for (const stream::Row& row : rows)
        bytes += row.key.size() + row.record.size() + 10;
    return stream::encode(rows, bytes);
}

Result<Backup> decode_backup(const Bytes& bytes) {
    Backup backup = TRY(decode_file<Backup>(bytes));
    if (!ascends(backup.bases, &Base::group) || !std::ranges::all_of(backup.bases, is_whole))
        return fail(Errc::Corrupt, "the list of a backup's files is malformed");
    return backup;
}

Result<Segment> decode_segment(const Bytes& bytes) {
    Segment segment = TRY(decode_file<Segment>(bytes));
    const auto is_good = [](const auto& part) { return stream::is_well_formed(part); };
    if (!std::ranges::all_of(segment.moments, is_good) ||
        !std::ranges::all_of(segment.runs, is_good))
        return fail(Errc::Corrupt, "a segment is malformed");
    return segment;
}

Result<std::vector<stream::Row>> decode_rows(const Bytes& bytes) {
    Rows chunk = TRY(decode_file<Rows>(bytes));
    const auto is_put = [](const stream::Row& row) {
        return !row.key.empty() && !row.record.empty();
    };
    if (!ascends(chunk.rows, &stream::Row::key) || !std::ranges::all_of(chunk.rows, is_put))
        return fail(Errc::Corrupt, "a chunk is malformed");
    return std::move(chunk.rows);
}

size_t bytes_of(const stream::Moment& moment) {
    size_t bytes = 48 + 16 * moment.groups.size();
    for (const stream::WalPosition& wal : moment.wal)
        bytes += 48 + wal.server.size() + wal.rest.size();
    return bytes;
}

size_t bytes_of(const stream::Run& run) {
    size_t bytes = 32;
    for (const stream::Effects& effects : run.effects)
        bytes += 16 + effects.payload.size();
    return bytes;
}

uint64_t drawn_shift_after(uint64_t before, uint64_t random) {
    return (((before >> kDrawnBits) + 1) << kDrawnBits) | (random >> kDrawnBits);
}

bool is_drawn(uint64_t shift) { return shift >> kDrawnBits != 0; }

uint64_t chunk_numbers_of(uint64_t shift) { return is_drawn(shift) ? shift << kDrawnBits : 0; }

bool is_one_history(const stream::Lineage& a, const stream::Lineage& b) {
    return a.stamps.empty() || b.stamps.empty() || covers(a, b.stamps.back()) ||
           covers(b, a.stamps.back());
}

bool has_foreign(const stream::Lineage& own, const std::set<SegmentName>& segments) {
    stream::Stamp last;
    for (const SegmentName& name : segments) {
        const stream::Stamp stamp{name.shift, name.number};
        // A stamp repeats if the memory of the machines was copied too.
        if (!covers(own, stamp) || std::exchange(last, stamp) == stamp) return true;
    }
    return false;
}

}  // namespace asterias::backup
