// edge/shared/lifetime.h: callbacks that may outlive the object that they are for. Threading: one
// shard.
#pragma once

#include <utility>

#include "port/shard.h"

namespace asterias::edge {

// A pointer that becomes null when its Anchor is destroyed. Unlike std::weak_ptr it is one word and
// needs no atomic operation, so the completion of a command can hold two without an allocation.
template <typename T>
class Weak {
public:
    Weak(const Weak& other) : target_(other.target_) { ++target_->references; }
    Weak(Weak&& other) noexcept : target_(std::exchange(other.target_, nullptr)) {}
    Weak& operator=(const Weak&) = delete;
    ~Weak() {
        if (target_ && --target_->references == 0) delete target_;
    }
    T* get() const { return target_->object; }

private:
    template <typename>
    friend class Anchor;
    struct Target {
        T* object;
        size_t references;
    };
    explicit Weak(T& object) : target_(new Target{&object, 1}) {}

    Target* target_;
};

// Declare it as the last member of T, so that it is destroyed first.
template <typename T>
class Anchor {
public:
    explicit Anchor(T& object) : weak_(object) {}
    Anchor(const Anchor&) = delete;
    ~Anchor() { weak_.target_->object = nullptr; }
    Weak<T> weak() const { return weak_; }

private:
    Weak<T> weak_;
};

// A timer that is cancelled when it is started again or destroyed.
class Timer {
public:
    explicit Timer(port::Shard& shard) : timers_(shard.timers()) {}
    Timer(const Timer&) = delete;
    ~Timer() { cancel(); }

    // False inside its own callback.
    bool running() const { return static_cast<bool>(id_); }
    template <typename Call>
    void start(Duration delay, Call call) {
        cancel();
        id_ = timers_.after(delay, [this, call] {
            id_ = {};
            call();
        });
    }
    void cancel() {
        if (id_) timers_.cancel(std::exchange(id_, {}));
    }

private:
    port::Timers& timers_;
    port::TimerId id_{};
};

}  // namespace asterias::edge
