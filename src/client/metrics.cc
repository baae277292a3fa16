#include "client/metrics.h"

#include <algorithm>
#include <cstdlib>

#include "wire/text.h"

namespace asterias::app {

std::map<std::string, double> metrics_in(const std::string& text) {
    std::map<std::string, double> values;
    for (const std::string& line : wire::split_words(text, "\n")) {
        const size_t space = line.rfind(' ');
        if (!line.starts_with('#') && space != std::string::npos)
            values[line.substr(0, space)] = std::strtod(line.c_str() + space + 1, nullptr);
    }
    return values;
}

}  // namespace asterias::app
