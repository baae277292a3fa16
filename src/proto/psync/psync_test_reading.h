// proto/psync/psync_test_reading.h: all that a Redis has sent behind PSYNC, read in pieces of one
// size. For the tests and the fuzzer.
#pragma once

#include "proto/psync/replication.h"

namespace asterias::psync {

struct Reading {
    static constexpr size_t kWordBytes = 16;

    std::string snapshot;
    std::vector<Command> commands;
    bool is_damaged = false;
    bool operator==(const Reading&) const = default;

    static Reading of(std::string_view sent, size_t piece_bytes) {
        Reading reading;
        reading.is_damaged = !reading.read(sent, piece_bytes);
        return reading;
    }

private:
    Result<> read(std::string_view sent, size_t piece_bytes) {
        std::string_view piece;
        const auto has_more = [&] {
            if (piece.empty()) {
                piece = sent.substr(0, piece_bytes);
                sent.remove_prefix(piece.size());
            }
            return !piece.empty();
        };
        std::optional<std::string> line;
        for (LineParser parser; !line && has_more();)
            line = TRY(parser.next(piece));
        if (!line) return {};
        const Answer answer = TRY(parse_answer(*line));
        if (answer.kind == Answer::Kind::Snapshot)
            for (SnapshotParser parser; !parser.is_complete() && has_more();)
                snapshot += TRY(parser.next(piece));
        for (WriteStream stream(answer.offset, kWordBytes); has_more();)
            if (auto command = TRY(stream.next(piece))) commands.push_back(std::move(*command));
        return {};
    }
};

}  // namespace asterias::psync
