// asterias topic append and read.
#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <thread>
#include <unistd.h>

#include "app/topic/command.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/reply_map.h"
#include "facet/topic_commands/api.h"
#include "facet/topic_commands/requests.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

constexpr size_t kValueWord = 2, kLinesTogether = 1000;
constexpr uint64_t kFollowWaitMs = 10'000;
constexpr Duration kBeyondReadWait = seconds(10);
// A reader that follows a topic gives up after retrying for this long.
constexpr std::chrono::seconds kFollowSilence{20};
constexpr std::chrono::milliseconds kFollowRetry{100};
constexpr const char* kValueTooLong = "a record has less than 16 MiB (topic-batch-bytes-max)";

// Appends the available bytes of standard input without waiting for more. Returns false at EOF.
Result<bool> read_input(std::string& input) {
    if (input.size() > records::kBatchBytesMax) return fail(Errc::Limit, kValueTooLong);
    char part[65536];
    const ssize_t count = ::read(STDIN_FILENO, part, sizeof part);
    if (count < 0 && errno != EINTR) return fail(Errc::Io, "standard input cannot be read");
    input.append(part, static_cast<size_t>(std::max<ssize_t>(count, 0)));
    return count != 0;
}

// Makes an append command of each line of `rest`. An unterminated line counts only at EOF.
std::vector<RespClient::Command> appends_of_lines(const RespClient::Command& words,
                                                  std::string_view& rest, bool has_more) {
    std::vector<RespClient::Command> commands;
    while (!rest.empty() && commands.size() < kLinesTogether &&
           (!has_more || rest.contains('\n'))) {
        std::string_view line = rest.substr(0, rest.find('\n'));
        rest.remove_prefix(std::min(line.size() + 1, rest.size()));
        if (line.ends_with('\r')) line.remove_suffix(1);
        commands.emplace_back(words)[kValueWord] = line;
    }
    return commands;
}

// Sends the lines as one transaction, so that no line is appended after a refused line.
Replied append_together(TopicSession& session, std::vector<RespClient::Command> commands) {
    commands.insert(commands.begin(), RespClient::Command{"MULTI"});
    commands.push_back({"EXEC"});
    const auto replies = session.client.call_all(commands);
    if (!replies) return checked(std::unexpected(replies.error()), Effect::Changes, session.caller);
    const auto first_error_or_last =
        std::ranges::find_if(replies->begin(), replies->end() - 1, &resp::Value::is_error);
    return checked(*first_error_or_last, Effect::Changes, session.caller);
}

int append_lines(TopicSession& session) {
    uint64_t added = 0;
    const auto stop = [&](int code) {
        if (added > 0) session.caller.tell("the first " + count_text(added, "line") + " went in");
        return code;
    };
    std::string input;
    for (bool has_more = true; has_more;) {
        const auto read = read_input(input);
        if (!read) return stop(session.caller.fail(kUsage, read.error().context));
        has_more = *read;
        std::string_view rest = input;
        for (;;) {
            auto commands = appends_of_lines(session.words, rest, has_more);
            if (commands.empty()) break;
            const Replied stored = append_together(session, std::move(commands));
            if (!stored) return stop(stored.error());
            added += stored->items.size();
        }
        input.erase(0, input.size() - rest.size());
    }
    const std::string& name = session.text("name");
    if (session.options.json)
        print_json(bytes_field("name", name).add("records", added));
    else
        std::printf("Added %s to %s.\n", count_text(added, "record").c_str(), shown(name).c_str());
    return kDone;
}

// The records stay replies, because --json prints all their fields.
using ReadPage = api::TopicPage<resp::Value>;

class RecordReader {
public:
    RecordReader(TopicSession& session, std::string position)
        : session_(session), position_(std::move(position)) {}

    int run();

private:
    Replied next_page(uint64_t count, uint64_t wait_ms);
    void print(const resp::Value& record) const;
    Replied commit(const ReadPage& page);

    TopicSession& session_;
    std::string position_;
};

// Reads are safe to repeat, so a reader that follows the topic tries the next node on failure.
Replied RecordReader::next_page(uint64_t count, uint64_t wait_ms) {
    RespClient::Command words = session_.words;
    if (!position_.empty()) words.insert(words.end(), {"FROM", position_});
    words.insert(words.end(), {"COUNT", std::to_string(count)});
    if (wait_ms > 0) words.insert(words.end(), {"WAIT", std::to_string(wait_ms)});
    std::optional<std::chrono::steady_clock::time_point> until;
    for (;;) {
        session_.client.set_timeout(milliseconds(wait_ms) + kBeyondReadWait);
        auto page = session_.client.call(words);
        const bool passes = !page || errors::is_passing(*page);
        const auto now = std::chrono::steady_clock::now();
        if (!until) until = now + kFollowSilence;
        if (!passes || !session_.has("--follow") || now > *until)
            return checked(std::move(page), Effect::Reads, session_.caller);
        std::this_thread::sleep_for(kFollowRetry);
        session_.doors.pass_on();
        if (auto other = session_.doors.enter(true)) session_.client = std::move(*other);
    }
}

void RecordReader::print(const resp::Value& record) const {
    if (session_.options.json) return print_json(topic_object_in(record));
    const auto read = kv::from_reply<api::TopicRecord>(record);
    const std::string key = read.key.value_or(Bytes()).str(),
                      value = read.value.value_or(Bytes()).str();
    const std::string line = session_.has("--values") ? value
                                                      : std::to_string(read.partition) + "\t" +
                                                            std::to_string(read.offset) + "\t" +
                                                            shown(key) + "\t" + shown(value);
    std::fwrite(line.data(), 1, line.size(), stdout);
    std::fputc('\n', stdout);
}

Replied RecordReader::commit(const ReadPage& page) {
    const std::string cursor = page.cursor, committed = page.committed.value_or("");
    if (!session_.has("--group") || cursor == committed) return resp::Value();
    return session_.ask(
        api::TopicCommit{session_.text("name"), session_.text("--group"), cursor, committed},
        Effect::Changes);
}

int RecordReader::run() {
    const uint64_t wanted = session_.number("--count", UINT64_MAX);
    const bool follows = session_.has("--follow");
    uint64_t printed = 0;
    // The first read does not block, so `latest` is resolved to an offset before any failover.
    for (bool is_first = true, has_waited = false; printed < wanted; is_first = false) {
        const uint64_t first_wait = printed == 0 && !has_waited ? session_.number("--wait", 0) : 0;
        const uint64_t wait_ms = is_first ? 0 : follows ? kFollowWaitMs : first_wait;
        const Replied reply =
            next_page(std::min<uint64_t>(wanted - printed, topic_commands::kCountMax), wait_ms);
        if (!reply) return reply.error();
        const auto page = kv::from_reply<ReadPage>(*reply);
        has_waited |= wait_ms > 0;
        const auto& found = page.records;
        for (const resp::Value& record : found)
            print(record);
        printed += found.size();
        if (std::fflush(stdout) != 0 || std::ferror(stdout)) {
            session_.caller.tell("the output cannot be written");
            return kFailed;
        }
        if (const Replied stored = commit(page); !stored) return stored.error();
        const std::string before = std::exchange(position_, page.cursor);
        const bool will_wait = is_first && first_wait > 0;
        if (!follows && !will_wait && before == position_ && found.empty()) break;
    }
    if (printed > 0 || wanted == 0) return kDone;
    return session_.caller.fail(
        kCheckFailed, "there is no record at this position of " + shown(session_.text("name")));
}

}  // namespace

int append_records(TopicSession& session) {
    const int sources = session.has("value") + session.has("--lines") + session.has("--tombstone");
    if (sources > 1)
        return session.caller.fail(kUsage, "a value, --lines and --tombstone exclude each other");
    if (session.has("--lines")) return append_lines(session);
    for (bool has_more = sources == 0; has_more;) {
        const auto read = read_input(session.words[kValueWord]);
        if (!read) return session.caller.fail(kUsage, read.error().context);
        has_more = *read;
    }
    const Replied place = session.ask(session.words, Effect::Changes);
    if (!place) return place.error();
    if (session.options.json)
        print_json(bytes_field("name", session.text("name")).merge(topic_object_in(*place)));
    else
        std::printf("Added the record %s to partition %s of %s.\n",
                    text_in(*place, "offset").c_str(), text_in(*place, "partition").c_str(),
                    shown(session.text("name")).c_str());
    return kDone;
}

int read_records(TopicSession& session, const std::string& position) {
    return RecordReader(session, position).run();
}

}  // namespace asterias::app
