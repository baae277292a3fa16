// Random calls give the answers of a map from paths to contents, and leave nothing behind.
#include <set>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/file/file_test_bench.h"

namespace asterias::file {
namespace {

class Model : public Bench {
public:
    explicit Model(uint64_t seed) : prng_(seed) {
        for (const char* bucket : {"a", "a-"})
            ask(MakeBucket{bucket}).value();
    }

    void step() {
        static constexpr void (Model::* kSteps[])() = {
            &Model::commit, &Model::commit, &Model::in_parts, &Model::copy,
            &Model::rename, &Model::remove, &Model::list,     &Model::let_time_pass};
        (this->*kSteps[prng_.below(std::size(kSteps))])();
    }

    void compare() {
        Totals wanted = totals();
        wanted.objects = wanted.bytes = 0;
        for (const auto& [bucket, objects] : buckets_) {
            uint64_t bytes = 0;
            for (const auto& [key, content] : objects) {
                ASSERT_EQ(content_of(ask(Stat{{bucket, key}}).value().manifest), content);
                bytes += content.size();
            }
            const Bucket found = ask(FindBucket{bucket}).value();
            ASSERT_EQ(std::pair(found.objects, found.bytes), std::pair(objects.size(), bytes));
            wanted.objects += objects.size();
            wanted.bytes += bytes;
        }
        ASSERT_EQ(totals(), wanted);
    }

private:
    using Contents = std::map<std::string, std::string>;

    std::string any_text(size_t least) {
        std::string text(least + prng_.below(3), 0);
        for (char& c : text)
            c = std::string_view("x/\0\xFF", 4)[prng_.below(4)];
        return text;
    }
    Path any_path(size_t least = 1) { return {prng_.below(3) ? "a" : "a-", any_text(least)}; }
    std::string new_content() { return "<" + std::to_string(++contents_) + ">"; }
    bool has(const Path& path) { return buckets_[path.bucket].contains(path.key); }
    Contents under(const Path& prefix) {
        Contents found = buckets_[prefix.bucket];
        std::erase_if(found, [&](const auto& one) { return !one.first.starts_with(prefix.key); });
        return found;
    }

    void commit() {
        const std::string content = new_content();
        Commit call{.path = any_path(), .condition = {.is_absent = prng_.below(4) == 0}};
        prng_.below(3) ? void(call.extent = write(content))
                       : void(call.content = Bytes::copy(content));
        if (call.extent.blob && prng_.below(8) == 0) return;  // its gateway has died
        const bool is_refused = call.condition.is_absent && has(call.path);
        ASSERT_EQ(refusal(call), is_refused ? std::optional(Refusal::Exists) : std::nullopt);
        if (!is_refused) buckets_[call.path.bucket][call.path.key] = content;
    }

    void in_parts() {
        const Path path = any_path();
        CompleteMultipart call{path, ask(BeginMultipart{path}).value().count};
        std::map<uint32_t, std::string> parts;
        for (int i = 0; i < 4; ++i) {
            const auto number = static_cast<uint32_t>(1 + prng_.below(3));
            const std::string& content = parts[number] = prng_.below(5) ? new_content() : "";
            const Extent extent = content.empty() ? Extent() : write(content);
            ask(CommitPart{path, call.id, {.number = number, .extent = extent}}).value();
        }
        std::string whole;
        for (const auto& [number, content] : parts) {
            if (prng_.below(3) == 0) continue;
            call.parts.push_back({number});
            whole += content;
        }
        ASSERT_EQ(ask(call).has_value(), !call.parts.empty());
        if (!call.parts.empty()) buckets_[path.bucket][path.key] = whole;
    }

    void copy() {
        const Copy call{any_path(), any_path()};
        ASSERT_EQ(ask(call).has_value(), has(call.from));
        if (has(call.from))
            buckets_[call.to.bucket][call.to.key] = buckets_[call.from.bucket][call.from.key];
    }

    void rename() {
        const Rename call{any_path(), any_path(), prng_.below(2) == 0, prng_.below(2) == 0};
        Contents moved = under(call.from);
        if (!call.is_prefix)
            std::erase_if(moved, [&](const auto& one) { return one.first != call.from.key; });
        const bool overlaps =
            call.is_prefix && call.from.bucket == call.to.bucket &&
            (call.from.key.starts_with(call.to.key) || call.to.key.starts_with(call.from.key));
        const bool is_taken = call.is_prefix ? !under(call.to).empty() : has(call.to);
        const bool works = !moved.empty() && !overlaps && (call.replaces || !is_taken);
        ASSERT_EQ(ask(call).value_or(Count()).count, works ? moved.size() : 0);
        if (!works) return;
        for (const auto& [key, content] : moved) {
            buckets_[call.from.bucket].erase(key);
            buckets_[call.to.bucket][call.to.key + key.substr(call.from.key.size())] = content;
        }
    }

    void remove() {
        const Path path = any_path();
        Contents& objects = buckets_[path.bucket];
        if (prng_.below(4) == 0) {
            const size_t count =
                std::erase_if(objects, [&](auto& one) { return one.first.starts_with(path.key); });
            ASSERT_EQ(ask(RemovePrefix{path.bucket, path.key}).value().count, count);
            return;
        }
        const Remove call{path.bucket, {path.key, any_text(0), path.key}};
        ASSERT_EQ(ask(call).value().count, objects.erase(path.key) + objects.erase(call.keys[1]));
    }

    void list() {
        const Path prefix = any_path(0);
        List call{prefix.bucket, prefix.key, any_text(0), any_text(0), 1 + prng_.below(5)};
        std::set<std::string> wanted;
        for (const auto& [key, content] : under(prefix)) {
            const size_t at = call.delimiter.empty() ? std::string::npos
                                                     : key.find(call.delimiter, prefix.key.size());
            const bool is_folded = at != std::string::npos;
            const std::string item = is_folded ? key.substr(0, at + call.delimiter.size()) : key;
            if (item > call.after) wanted.insert(item + (is_folded ? " folded" : ""));
        }
        std::multiset<std::string> listed;
        for (Listing page{.has_more = true}; page.has_more; call.after = page.last) {
            page = ask(call).value();
            const size_t count = page.entries.size() + page.prefixes.size();
            ASSERT_TRUE(page.has_more ? count == call.count : count <= call.count);
            for (const Entry& entry : page.entries)
                listed.insert(entry.key);
            for (const std::string& folded : page.prefixes)
                listed.insert(folded + " folded");
        }
        ASSERT_TRUE(std::ranges::equal(listed, wanted));
    }

    void let_time_pass() {
        end_leases(std::array{Table::Open, Table::Manifest, Table::Upload}[prng_.below(3)]);
        collect();
    }

    Prng prng_;
    std::map<std::string, Contents> buckets_;
    uint64_t contents_ = 0;
};

TEST(FileModel, RandomCallsAgreeWithAMapAndLeaveNothingBehind) {
    for (uint64_t seed = 1; seed <= 8; ++seed) {
        SCOPED_TRACE(seed);
        Model model(seed);
        for (int i = 0; i < 500; ++i) {
            ASSERT_NO_FATAL_FAILURE(model.step());
            ASSERT_NO_FATAL_FAILURE(model.compare());
        }
        for (const char* bucket : {"a", "a-"}) {
            model.ask(RemovePrefix{bucket, ""}).value();
            model.ask(RemoveBucket{bucket}).value();
        }
        for (const Table table : {Table::Open, Table::Manifest, Table::UploadName})
            model.end_leases(table);
        model.collect();
        EXPECT_EQ(model.totals(), Totals());
        EXPECT_EQ(model.tables(), "");
        EXPECT_EQ(model.chunks(), 0u);
    }
}

}  // namespace
}  // namespace asterias::file
