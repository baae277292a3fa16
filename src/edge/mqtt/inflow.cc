#include "edge/mqtt/inflow.h"

#include <algorithm>

namespace asterias::edge_mqtt {

void Inflow::show() {
    if (!handler_ || is_paused_) return;
    const size_t bytes = rest_.size() + fresh_.size();
    const bool has_news = std::exchange(shows_again_, false) || !fresh_.empty();
    if (has_news && bytes >= std::max<size_t>(wanted_, 1)) {
        if (rest_.empty()) {
            rest_ = fresh_.take();
        } else if (!fresh_.empty()) {
            BytesBuilder all(bytes);
            all.append(rest_.view());
            all.append(fresh_.take().view());
            rest_ = all.take();
        }
        const port::Consumed consumed = handler_->on_data(rest_);
        wanted_ = consumed.wanted;
        rest_ = consumed.bytes == bytes ? Bytes() : rest_.suffix(consumed.bytes).compact();
    }
    if (handler_ && !is_paused_ && !shows_again_ && report_end_) std::exchange(report_end_, {})();
}

void Inflow::end(port::Callback report) {
    if (!std::exchange(has_ended_, true)) report_end_ = std::move(report);
    show();
}

void Inflow::pause(bool paused) {
    if (std::exchange(is_paused_, paused) == paused || paused) return;
    shows_again_ = true;
    shard_.post([self = anchor_.weak()] {
        if (self.get()) self.get()->show();
    });
}

}  // namespace asterias::edge_mqtt
