#include "sim/world/flows/asker.h"

#include "wire/errors/kinds.h"

namespace asterias::sim {

void Asker::step() {
    if (owed_ > 0) return;
    if (questions_.empty()) think();
    if (questions_.empty()) return;
    std::string request;
    const auto add = [&](const std::vector<std::string>& words) {
        ++owed_;
        request += "*" + std::to_string(words.size()) + "\r\n";
        for (const std::string& word : words)
            request += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
    };
    const Question& question = questions_.front();
    if (!question.together.empty()) add({"MULTI"});
    std::ranges::for_each(question.together, add);
    add(question.words);
    if (!question.together.empty()) add({"EXEC"});
    say(request);
}

void Asker::take(const resp::Value& reply) {
    if (--owed_ > 0) return;
    const std::string_view error = reply.is_error() ? reply.text.view() : "";
    const std::string_view code = errors::code_word(error);
    if (errors::is(error, errors::TryAgain, errors::ClusterDown, errors::Unknown)) return;
    const Question question = std::move(questions_.front());
    questions_.pop_front();
    if (!code.empty() && code != question.harmless)
        breaches_.push_back(question.words[0] + " " + question.words[1] + " receives " +
                            std::string(error));
    else if (question.take)
        question.take(reply);
}

}  // namespace asterias::sim
