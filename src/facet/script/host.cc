#include "facet/script/host.h"

#include "core/store/evaluation.h"
#include "facet/script/limits.def"

namespace asterias::kv {
namespace {

// A script that leaves the loop begins with so many of the answers that it has received there.
constexpr size_t kAnswersOnLoopMost = 64;
constexpr std::string_view kUnanswered =
    "ERR nothing was done: the script has asked its node too many different questions, such as "
    "INFO or PUBSUB (script-questions-bytes-max); let it do less at a time";

size_t bytes_of_question(const Questions::Words& words) {
    size_t bytes = 256;
    for (const Bytes& word : words)
        bytes += 2 * (sizeof(Reply) + word.size());
    return bytes;
}

}  // namespace

Reply Questions::ask(const Words& words, std::optional<Reply> guess) {
    if (ask_node) {
        std::optional<Reply> answer = ask_node(words);
        if (!answer) throw MustWait{};
        if (known.size() < kAnswersOnLoopMost) known.emplace(words, *answer);
        return std::move(*answer);
    }
    if (const auto found = known.find(words); found != known.end()) return found->second;
    if (!open.contains(words)) {
        if (!has_room()) throw Aborted{Reply::error(kUnanswered)};
        bytes_ += bytes_of_question(words);
        open.emplace(words, guess);
    }
    if (!guess) throw Aborted{Reply::error(kUnanswered)};
    return std::move(*guess);
}

bool Questions::has_room() const { return bytes_ < kQuestionsBytesMax; }

bool Questions::settle(Words words, Reply answer) {
    const auto asked = open.extract(words);
    const bool is_guessed = asked && asked.mapped() == answer;
    if (!is_guessed) bytes_ += answer.content_bytes();
    known.insert_or_assign(std::move(words), std::move(answer));
    return is_guessed;
}

}  // namespace asterias::kv
