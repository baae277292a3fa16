// edge/file/streams_test_bench.h: a gateway on the real file facet, whose replies a test can spoil.
#pragma once

#include <gtest/gtest.h>

#include "edge/file/download.h"
#include "edge/file/upload.h"
#include "edge/shared/gateway.h"
#include "facet/file/file_test_bench.h"
#include "runtime/epoll/cipher/aes_gcm.h"
#include "runtime/sim/test_support.h"

namespace asterias::edge {

struct FileGroups : execute::Strategy, file::Bench {
    void execute(execute::Request request, execute::Completion done) override {
        const kv::Command& command = request.command;
        ++asked[command.number];
        if (holds_chunks && kv::is_chunks(command.facet)) return held.push_back(std::move(done));
        kv::Reply reply = kv::is_lease_step(command) ? kv::Reply::list() : run(command);
        if (spoil) spoil(command, reply);
        shard->post([then = std::move(done), reply]() mutable { then({reply, {}}); });
    }

    port::Shard* shard = nullptr;
    std::function<void(const kv::Command&, kv::Reply&)> spoil;
    bool holds_chunks = false;
    std::vector<execute::Completion> held;
    std::map<int64_t, int> asked;  // the number of requests, by call number
};

struct FileStreams : testing::Test {
    FileStreams() {
        groups.shard = &host->shard();
        Options options;
        options.cipher = &cipher;
        files = &files_of(host->own<Gateway>(host->shard(), groups, About(), options, registry,
                                             Log(world.log(node), "t")));
        groups.ask(file::MakeBucket{"b"}).value();
    }
    void TearDown() override { EXPECT_EQ(files->held_bytes, 0u); }

    // Runs the operation and returns its outcome, or nothing if it does not end within `time`.
    template <typename T>
    std::optional<file::FileOutcome<T>> wait(Pending<T> pending, Duration time = seconds(40)) {
        const auto outcome = std::make_shared<std::optional<file::FileOutcome<T>>>();
        host->shard().post(
            [&] { std::move(pending).then([outcome](auto got) { *outcome = std::move(got); }); });
        for (const Instant end = world.now() + time; !*outcome && world.now() < end;)
            world.run_for(milliseconds(10));
        return *outcome;
    }
    template <typename T>
    file::FileOutcome<T> ended(Pending<T> pending) {
        return wait(std::move(pending)).value();
    }
    static std::string pattern(size_t bytes) {
        std::string text(bytes, 0);
        for (size_t at = 0; at < bytes; ++at)
            text[at] = static_cast<char>(at % 251);
        return text;
    }
    file::FileOutcome<file::Entry> put(const std::string& content, size_t piece = 300'000) {
        Upload upload(*files, DataKey());
        for (size_t at = 0; at < content.size(); at += piece)
            TRY(ended(upload.write(Bytes::copy(content.substr(at, piece)))));
        return wait(upload.finish(file::Commit{path})).value();
    }
    file::Object object() { return groups.ask(file::Stat{path}).value(); }
    file::FileOutcome<std::string> get(Download::Range range = {}) {
        Download download(*files, object(), range);
        std::string all;
        while (download.left() > 0)
            all += TRY(ended(download.read())).str();
        return all;
    }

    const file::Path path{"b", "k"};
    runtime::AesGcm cipher;
    FileGroups groups;
    Registry registry;
    sim::World world{1};
    sim::NodeIndex node = world.add_node("s", {});
    sim::Host* host = sim::boot_host(world, node);
    Files* files;
};

}  // namespace asterias::edge
