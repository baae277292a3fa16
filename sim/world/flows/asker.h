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
    };

    // It has no question left, and may add some.
    virtual void think() = 0;
    void step() override;

    std::deque<Question> questions_;

private:
    void begin() final { is_asking_ = false; }
    void take(const resp::Value& reply) final;

    bool is_asking_ = false;
};

}  // namespace asterias::sim
