// edge/shared/commands/script_questions.h: answers the commands about this node that scripts call,
// as they would be answered for a client. Threading: one shard.
#pragma once

#include <memory>

#include "service/execute/script_gateway.h"

namespace asterias::edge {

class Gateway;

// The gateway's strategy knows this object for as long as it lives.
class ScriptQuestions final : public execute::ScriptGateway {
public:
    explicit ScriptQuestions(Gateway& gateway);
    ScriptQuestions(const ScriptQuestions&) = delete;
    ~ScriptQuestions();

    execute::ScriptSettings settings() const override;
    std::optional<kv::Reply> answer(std::span<const Bytes> words, Later later) override;
    execute::Placers placers_for(uint64_t client, const kv::ClientRequest& identity) override;

private:
    Gateway& gateway_;
    const std::shared_ptr<execute::ScriptGateway*> place_;
};

}  // namespace asterias::edge
