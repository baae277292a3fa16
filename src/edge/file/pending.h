// edge/file/pending.h: an operation on files that has not begun yet. A coroutine awaits
// it, and other code calls then().
// 1. The callback runs at most once, and never inside then().
// 2. The callback does not run if the gateway, Upload or Download is destroyed first.
// 3. A coroutine may be destroyed while it awaits the operation.
// Threading: one shard.
#pragma once

#include <coroutine>
#include <functional>

#include "edge/shared/lifetime.h"
#include "facet/file/calls.h"
#include "port/co_try.h"

namespace asterias::edge {

template <typename T>
class [[nodiscard]] Pending {
public:
    using Done = std::move_only_function<void(file::FileOutcome<T>)>;
    using Start = std::move_only_function<void(Done)>;

    explicit Pending(Start start) : start_(std::move(start)) {}

    void then(Done done) && { start_(std::move(done)); }
    auto operator co_await() && { return Awaiter(std::move(start_)); }

private:
    class Awaiter {
    public:
        explicit Awaiter(Start start) : start_(std::move(start)) {}
        bool await_ready() const { return false; }
        void await_suspend(std::coroutine_handle<> waiter) {
            start_([self = anchor_.weak(), waiter](file::FileOutcome<T> outcome) {
                if (!self.get()) return;
                self.get()->outcome_ = std::move(outcome);
                waiter.resume();
            });
        }
        file::FileOutcome<T> await_resume() { return std::move(outcome_); }

    private:
        Start start_;
        file::FileOutcome<T> outcome_;
        Anchor<Awaiter> anchor_{*this};
    };

    Start start_;
};

}  // namespace asterias::edge
