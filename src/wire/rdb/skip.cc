// Values that are not taken. RDB states no size for a value, so the way to the next key leads
// through all of its parts.
#include "wire/rdb/value.h"

namespace asterias::rdb {

void skip_array(Input& in) {
    constexpr uint64_t kInteger = 1, kDouble = 2;
    uint64_t left = in.length();
    if (in.length() != 0) in.length();  // where the next element is inserted
    for (; left > 0 && in.ok(); --left) {
        in.length();  // the index
        const uint64_t tag = in.length();
        tag == kInteger || tag == kDouble ? in.skip(8) : in.skip_string();
    }
}

void skip_module_data(Input& in) {
    constexpr uint64_t kUnsigned = 2, kFloat = 3, kDouble = 4, kString = 5;
    while (const uint64_t tag = in.length()) {
        if (tag <= kUnsigned)
            in.length();
        else if (tag <= kDouble)
            in.skip(tag == kFloat ? 4 : 8);
        else if (tag == kString)
            in.skip_string();
        else
            in.damaged("the data of a module is invalid");
    }
}

}  // namespace asterias::rdb
