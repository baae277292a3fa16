// facet/script/questions.h: the commands of a script that only its node can answer, such as INFO
// and PUBSUB. The node is asked on its event loop. So a script on another thread leaves its
// questions here, the loop answers them, and the script runs again unless it has guessed them all.
// Threading: the thread of the evaluation, and the loop between two runs.
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "core/store/reply/reply.h"

namespace asterias::kv {

class Questions {
public:
    using Words = std::vector<Bytes>;
    using Answers = std::map<Words, Reply>;

    // Throws MustWait if the node needs time. Throws Aborted if the script cannot go on without the
    // answer; that error reaches the client only if the script is not run again.
    Reply ask(const Words& words, std::optional<Reply> guess = {});
    // Whether ask() takes further questions.
    bool has_room() const;
    // Returns false if the script has gone on with another answer, or with none.
    bool settle(Words words, Reply answer);

    // Set for a script on the loop. It returns nullopt if the answer takes time.
    std::function<std::optional<Reply>(const Words&)> ask_node{};
    Answers known{};
    std::map<Words, std::optional<Reply>> open{};  // with their guesses

private:
    size_t bytes_ = 0;
};

}  // namespace asterias::kv
