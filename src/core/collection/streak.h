// core/collection/streak.h: a streak is a series of consecutive commands with the same name and
// key. They are evaluated together, so that the collection is opened and stored only once.
//
// 1. A streak leaves the data as its commands would leave it one by one, and has their replies.
// 2. A streak ends when its collection becomes empty, because the key then loses its deadline.
// 3. If one command fails, the evaluation has that error and no effect. The caller then evaluates
//    the commands one by one. So no change needs an undo.
// Threading: the thread of the evaluation.
#pragma once

#include <vector>

#include "core/store/run.h"

namespace asterias::kv {

// The commands behind the one that is evaluated.
class Streak {
public:
    // Returns the values of the next command, or null if the streak ends.
    virtual const std::vector<Bytes>* next() = 0;
    // Receives the reply to the command that next() has returned.
    virtual void answer(Reply&& reply) = 0;

protected:
    ~Streak() = default;
};

// The state of an open collection. A command that stores the key itself leaves it Closed.
enum class Edit : uint8_t { Unchanged, Changed, Closed };

// Opens the collection at the only key of the command, calls `change(collection, values, edit)` for
// the command and its streak, and stores the collection. `change` checks the type of the key.
template <typename Open, typename Change>
Reply change_collection(Run& run, Change change) {
    Open collection(run, 0);
    Edit edit = Edit::Unchanged;
    Reply first = change(collection, run.c.values, edit);
    if (first.kind == Reply::Kind::Error) return first;
    while (run.streak && edit != Edit::Closed && (edit == Edit::Unchanged || collection.size())) {
        const std::vector<Bytes>* values = run.streak->next();
        if (!values) break;
        Reply reply = change(collection, *values, edit);
        if (reply.kind == Reply::Kind::Error) return reply;
        run.streak->answer(std::move(reply));
    }
    if (edit == Edit::Changed) collection.store();
    return first;
}

}  // namespace asterias::kv
