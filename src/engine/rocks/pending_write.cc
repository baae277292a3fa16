#include <future>

#include "engine/rocks/rocks_internal.h"
#include "engine/rocks/worker.h"

namespace asterias::engine {
namespace {

class BackgroundWrite final : public port::PendingWrite {
public:
    struct WriteOutcome {
        Result<port::EngineSeq> written;
        port::EngineBatch refused;
    };
    explicit BackgroundWrite(std::future<WriteOutcome> outcome) : outcome_(std::move(outcome)) {}
    BackgroundWrite(const BackgroundWrite&) = delete;
    BackgroundWrite& operator=(const BackgroundWrite&) = delete;
    ~BackgroundWrite() override {
        if (outcome_.valid()) outcome_.wait();
    }

    bool is_done() override {
        return outcome_.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    }
    Result<port::EngineSeq> finish(port::EngineBatch& refused) override {
        WriteOutcome outcome = outcome_.get();
        refused = std::move(outcome.refused);
        return std::move(outcome.written);
    }

private:
    std::future<WriteOutcome> outcome_;
};

}  // namespace

std::unique_ptr<port::PendingWrite> write_on(Workers& threads, port::EngineBatch batch,
                                             Write write) {
    std::promise<BackgroundWrite::WriteOutcome> outcome;
    auto pending = std::make_unique<BackgroundWrite>(outcome.get_future());
    threads.run([write = std::move(write), batch = std::move(batch),
                 outcome = std::move(outcome)]() mutable {
        batch.keep_last_writes();
        auto written = write(batch);
        const bool refused = !written;
        outcome.set_value({std::move(written), refused ? std::move(batch) : port::EngineBatch()});
    });
    return pending;
}

}  // namespace asterias::engine
