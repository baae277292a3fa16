// tool/follow/doubts.h: the keys of one keyspace that may differ from those of Redis, until they
// are copied again. A transaction stores a note for each key that it might put in doubt, as a field
// of a hash. Its reply shows which notes are needless; if the reply is lost, all of them stay.
// Threading: one owner.
#pragma once

#include "tool/follow/steps.h"

namespace asterias::app::follow {

class Doubts {
public:
    // `hash` is the key of the notes.
    explicit Doubts(std::string hash) : hash_(std::move(hash)) {}
    const std::string& hash() const { return hash_; }

    // For a transaction: stores the notes of a step, and deletes some needless ones.
    void note(const Step& step, std::vector<Link::Command>& commands) const;
    void tidy(std::vector<Link::Command>& commands) const;
    // After the transaction has taken effect: tidied() once, and then judge() for each step.
    void tidied();
    void judge(const Step& step, bool probe_passed);

    // A note that an earlier run has stored.
    void restore(std::string field, std::string_view value);
    // The key is as in Redis again.
    void resolve(const KeyName& name);

    bool has_any_of(const std::vector<KeyName>& names) const;
    bool is_tidy() const { return needless_.empty(); }
    // The fields of the notes, by key.
    const std::map<KeyName, std::vector<std::string>>& open() const { return open_; }

private:
    size_t tidied_at_once() const;

    std::string hash_;
    std::map<KeyName, std::vector<std::string>> open_;
    std::deque<std::string> needless_;
};

}  // namespace asterias::app::follow
