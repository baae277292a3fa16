#include "runtime/epoll/workers.h"

#include <csignal>
#include <pthread.h>
#include <system_error>

#include "base/check.h"
#include "runtime/epoll/shard.h"

namespace asterias::runtime {

// A thread inherits the mask. If it set its own, a signal could reach it before that.
std::thread start_helper(std::function<void()> work) {
    struct AllBlocked {
        AllBlocked() {
            sigset_t all;
            ::sigfillset(&all);
            ::pthread_sigmask(SIG_BLOCK, &all, &before);
        }
        AllBlocked(const AllBlocked&) = delete;
        ~AllBlocked() { ::pthread_sigmask(SIG_SETMASK, &before, nullptr); }
        sigset_t before{};
    } const blocked;
    return std::thread(std::move(work));
}

Workers::Workers(const char* name, size_t threads) : name_(name), most_(threads) {
    threads_.push_back(start_helper([this] { work(); }));
}

void Workers::push(Job job) {
    const std::lock_guard lock(mutex_);
    CHECK(!stopping_, "jobs come before join()");
    jobs_.push_back(std::move(job));
    ready_.notify_one();
    if (idle_ >= jobs_.size() || threads_.size() == most_) return;
    try {
        threads_.push_back(start_helper([this] { work(); }));
    } catch (const std::system_error&) {
        // No more threads for this process: those that it has do the work.
    }
}

void Workers::work() {
    ::pthread_setname_np(::pthread_self(), name_);
    std::unique_lock lock(mutex_);
    for (;;) {
        ++idle_;
        ready_.wait(lock, [this] { return stopping_ || !jobs_.empty(); });
        --idle_;
        if (stopping_) return;
        Job job = std::move(jobs_.front());
        jobs_.pop_front();
        lock.unlock();
        job();
        job = {};
        lock.lock();
    }
}

void Workers::join() {
    std::deque<Job> dropped;
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
        dropped.swap(jobs_);
    }
    ready_.notify_all();
    for (auto& thread : threads_)
        thread.join();
    threads_.clear();
}

void detail::resume_on(EpollShard& shard, std::move_only_function<void()> fn) {
    shard.deliver(std::move(fn));
}

}  // namespace asterias::runtime
