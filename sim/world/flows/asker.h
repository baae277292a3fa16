// sim/world/flows/asker.h: a client that has one command under way, and sends it until it has a
// reply that is no passing error. So its commands have to be idempotent.
#pragma once

#include <deque>
#include <functional>

#include "sim/world/talkers/talker.h"

namespace asterias::sim {

class Asker : public Talker {
public:
    using Talker::Talker;

protected:
    struct Question {
        std::vector<std::string> words;
        std::function<void(const resp::Value&)> take{};
        std::string_view harmless{};  // the code of an error that is no breach
        // If there are any, these and `words` are sent in MULTI, and the reply is that of EXEC.
        std::vector<std::vector<std::string>> together{};
    };

    // It has no question left, and may add some.
    virtual void think() = 0;
    void step() override;

    std::deque<Question> questions_;

private:
    void begin() final { owed_ = 0; }
    void take(const resp::Value& reply) final;

    size_t owed_ = 0;  // replies
};

}  // namespace asterias::sim
