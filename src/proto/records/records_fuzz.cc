// A batch, whose length and checksum are made right so that the fuzzer reaches its records.
#include <algorithm>

#include "base/check.h"
#include "base/checksum/crc32c.h"
#include "proto/records/batch.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    std::string batch(reinterpret_cast<const char*>(data), size);
    const auto set_number = [&batch](size_t at, size_t number) {
        for (size_t i = 0; i < 4; ++i)
            batch[at + i] = static_cast<char>(number >> (24 - 8 * i));
    };
    records::split(Bytes::copy(batch));
    if (size >= records::kHeadBytes) {
        set_number(8, size - 12);
        set_number(17, crc32c(std::string_view(batch).substr(21)));
    }
    const auto valid = records::validate(Bytes::copy(batch));
    const auto bad = records::find_bad_records(Bytes::copy(batch), {}, 4);
    if (!valid) return 0;
    CHECK(bad.empty(), "a valid batch has no bad record");
    CHECK(records::validate(valid->bytes).value().bytes == valid->bytes, "one mending is enough");
    std::vector<records::Record> all = records::read_records(valid->bytes).value();
    const auto has_key = [](const records::Record& record) { return record.key.has_value(); };
    CHECK(valid->has_keyless != std::ranges::all_of(all, has_key), "a missing key is noticed");
    CHECK(records::validate(records::build(all).bytes).has_value(), "its records make a batch");
    const Bytes rest = records::filter(valid->bytes, has_key).value();
    std::erase_if(all, std::not_fn(has_key));
    CHECK(rest.empty() ? all.empty() : records::read_records(rest).value() == all,
          "a filter changes no record that it keeps");
    return 0;
}
