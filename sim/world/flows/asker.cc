#include "sim/world/flows/asker.h"

namespace asterias::sim {

void Asker::step() {
    if (is_asking_) return;
    if (questions_.empty()) think();
    if (questions_.empty()) return;
    is_asking_ = true;
    std::string request = "*" + std::to_string(questions_.front().words.size()) + "\r\n";
    for (const std::string& word : questions_.front().words)
        request += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
    say(request);
}

void Asker::take(const resp::Value& reply) {
    is_asking_ = false;
    const std::string_view error = reply.is_error() ? reply.text.view() : "";
    const std::string_view code = error.substr(0, error.find(' '));
    if (code == "TRYAGAIN" || code == "CLUSTERDOWN" || code == "UNKNOWN") return;
    const Question question = std::move(questions_.front());
    questions_.pop_front();
    if (!code.empty() && code != question.harmless)
        breaches_.push_back(question.words[0] + " " + question.words[1] + " receives " +
                            std::string(error));
    else if (question.take)
        question.take(reply);
}

}  // namespace asterias::sim
