#include "service/questions/node_answers.h"

#include "port/sync.h"

namespace asterias::questions {

execute::ScriptSettings NodeAnswers::settings() const {
    const execute::ScriptGateway* gateway = gateway_();
    return gateway ? gateway->settings() : execute::ScriptSettings();
}

void NodeAnswers::lend(kv::ScriptHost& host) {
    host.memory_max = settings().script_memory_max;
    if (!host.is_on_loop) {
        host.questions.known = std::exchange(left_, {});
        return;
    }
    host.questions.ask_node = [this](const kv::Questions::Words& words) {
        return ask(words, [](const kv::Reply&) {});
    };
}

void NodeAnswers::take_back(kv::ScriptHost& host, bool is_done) {
    left_.clear();
    if (!is_done && host.is_on_loop) left_.swap(host.questions.known);
}

std::optional<kv::Reply> NodeAnswers::ask(const kv::Questions::Words& words,
                                          execute::ScriptGateway::Later later) const {
    execute::ScriptGateway* gateway = gateway_();
    if (gateway) return gateway->answer(words, std::move(later));
    return kv::Reply::error("ERR the node that runs the script is starting or stopping");
}

port::Task<bool> NodeAnswers::answer(kv::ScriptHost& host) {
    bool are_guessed = true;
    while (!host.questions.open.empty() && !host.is_killed && !host.timed_out) {
        kv::Questions::Words words = host.questions.open.begin()->first;
        const auto slow = std::make_shared<port::OneShot<kv::Reply>>(shard_);
        auto reply = ask(words, [slow](kv::Reply late) { slow->set(std::move(late)); });
        if (!reply) reply = co_await *slow;
        are_guessed &= host.questions.settle(std::move(words), std::move(*reply));
    }
    if (are_guessed || host.is_killed || host.timed_out) co_return false;
    host.lines.clear();
    if (host.has_called_function)
        host.interpreters = nullptr;  // with the variables that it has set
    co_return true;
}

}  // namespace asterias::questions
