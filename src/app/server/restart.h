// app/server/restart.h: starts `asterias serve` again in the same process, so that a repair needs
// no supervisor. For the data this is the same as a kill and a start. Threading: construct it
// before the first other thread; run() may be called on any thread.
#pragma once

#include <string>
#include <vector>

namespace asterias::app {

class Restart {
public:
    Restart();

    // What the start before this one passed to run(), or empty.
    const std::string& damage() const { return damage_; }
    // Returns only if the program cannot be executed.
    void run(const std::string& damage) const;

private:
    std::vector<std::string> arguments_, environment_;
    std::string damage_;
    int death_signal_ = 0;
};

}  // namespace asterias::app
