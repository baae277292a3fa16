// edge/resp/intake.h: back-pressure. Decides whether the next request of a connection is read, and
// holds the connection's part of the budgets of its door.
#pragma once

#include <utility>

#include "edge/resp/budgets.h"

namespace asterias::edge_resp {

// What a connection waits for before it takes another request.
enum class Hold : uint8_t {
    Answer = 1,    // the meaning of the next request depends on it
    Pause = 2,     // the end of CLIENT PAUSE
    Password = 4,  // the result of its check
    Exec = 8,      // the results for all passwords in a transaction
    Refusal = 16,  // the outcome of the commands behind a refused one
    Turn = 32,     // TurnBudget
    Memory = 64,   // RequestBudget
    Rate = 128,    // the commands-per-second of its user
};

class Intake {
public:
    Intake(DoorParts& door, Client& client);

    // Reading follows at the next regulate().
    void hold(Hold reason) { holds_ |= std::to_underlying(reason); }
    void release(Hold reason) { holds_ &= ~unsigned{std::to_underlying(reason)}; }
    bool holds(Hold reason) const { return holds_ & std::to_underlying(reason); }

    // Whether the next request has to wait. If so, something calls regulate() later.
    bool full();
    // Pauses or resumes reading, as full() says.
    void regulate();
    bool paused() const { return paused_; }
    // Bytes that arrived and were not taken are delivered again when reading resumes.
    void read_again();

    // A share of this turn: for bytes that have arrived, or for a command that was held back.
    void begin_reading();
    void begin_command();
    void wait_for_turn();

    struct Incomplete {
        size_t parsed;  // bytes of its complete arguments
        size_t rest;    // bytes that have arrived behind them
        size_t wanted;  // bytes that the next argument needs
    };
    // Charges an incomplete request. Returns how many bytes must be there before it is parsed
    // again: only a part of those wanted, so that the door notices how the request grows.
    size_t keep(Incomplete request);

    void on_drained();
    // Gives everything back to the budgets.
    void end();

    // For the budgets.
    void on_room();
    void on_turn();
    void on_memory();
    const RequestBudget::Claim& claim() const { return claim_; }
    void allow_unread(size_t bytes);
    size_t unread_allowed() const { return unread_allowed_; }

private:
    bool listens_for_end() const;

    DoorParts& door_;
    Gateway& gateway_;
    Client& client_;
    unsigned holds_ = 0;
    bool paused_ = false;
    bool waits_for_room_ = false;  // in the queue of ReplyBudget
    bool share_kept_ = false;      // by TurnBudget, in this turn
    size_t unread_allowed_ = 0;    // beyond unsent-bytes-max
    RequestBudget::Claim claim_;
};

}  // namespace asterias::edge_resp
