// Lines of a letter for the command, and its arguments between tabs. The word W stands for a wide
// array, and V for a wide object. After each line the document must be JSON of its stated size.
#include <ranges>

#include "base/check.h"
#include "base/text.h"
#include "core/store/calls.h"
#include "facet/all/kv_test_store.h"

using namespace asterias;

namespace {

constexpr int64_t kFirstCall = 810, kCalls = 25;

kv::Reply run(kv::Store& store, std::string_view name, std::vector<std::string> values) {
    int64_t number = kFirstCall;
    while (kv::find_call(number)->name != name)
        ++number;
    return store.run(kv::Store::make(kv::Op::Call, {"k"}, std::move(values), 0, number));
}

std::string argument_of(std::string_view word) {
    if (word != "W" && word != "V") return std::string(word);
    const auto item = [word](int i) {
        return (word == "V" ? "\"m" + std::to_string(i) + "\":" : "") + std::to_string(i);
    };
    const std::string items = join_text(std::views::iota(0, 600), ",", item);
    return word == "V" ? "{" + items + "}" : "[" + items + "]";
}

void check_document(kv::Store& store) {
    const kv::Reply whole = run(store, "json.get", {});
    if (whole.kind == kv::Reply::Kind::Nil) return;
    CHECK(whole.kind == kv::Reply::Kind::Bulk, "a stored document can be read");
    CHECK(run(store, "json.debug|memory", {"memory"}).integer == std::ssize(whole.text.view()),
          "a document knows its size");
    kv::Store other;
    run(other, "json.set", {"$", whole.text.str()});
    CHECK(run(other, "json.get", {}) == whole, "a document is printed in its one spelling");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    kv::Store store;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    for (const auto line : std::views::split(text, '\n')) {
        if (line.size() < 2) continue;
        std::vector<std::string> values;
        for (const auto word : std::views::split(std::string_view(line).substr(2), '\t'))
            values.push_back(argument_of(std::string_view(word)));
        const int64_t number = kFirstCall + static_cast<uint8_t>(line[0] - 'a') % kCalls;
        const int64_t protocol = line[1] == '3' ? 3 : 2;
        const kv::Reply reply =
            store.run(kv::Store::make(kv::Op::Call, {"k"}, std::move(values), 0, number, protocol));
        CHECK(reply.kind != kv::Reply::Kind::Error || store.last_writes == 0,
              "a command that is refused changes nothing");
        if (store.last_writes > 0) check_document(store);
    }
    return 0;
}
