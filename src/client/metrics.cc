#include "client/metrics.h"

#include <algorithm>
#include <cstdlib>

namespace asterias::app {

std::map<std::string, double> metrics_in(const std::string& text) {
    std::map<std::string, double> values;
    for (size_t at = 0; at < text.size();) {
        const size_t end = std::min(text.find('\n', at), text.size());
        const std::string line = text.substr(at, end - at);
        const size_t space = line.rfind(' ');
        if (!line.starts_with('#') && space != std::string::npos)
            values[line.substr(0, space)] = std::strtod(line.c_str() + space + 1, nullptr);
        at = end + 1;
    }
    return values;
}

}  // namespace asterias::app
