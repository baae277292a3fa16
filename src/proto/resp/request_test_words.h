// proto/resp/request_test_words.h: builds a request for a test.
#pragma once

#include <string>
#include <vector>

#include "proto/resp/request.h"

namespace asterias::resp {

inline Request request_of(const std::vector<std::string>& words) {
    Request request;
    for (const std::string& word : words)
        request.push_back(Bytes::copy(word));
    return request;
}

}  // namespace asterias::resp
