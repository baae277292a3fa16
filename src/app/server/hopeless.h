// app/server/hopeless.h: what an error at the start of a node means for the operator.
#pragma once

#include "base/result.h"

namespace asterias::app {

// Starting again as it is does not help.
inline bool is_hopeless(const Error& error) {
    switch (error.code) {
        case Errc::Corrupt:
        case Errc::Conflict:
        case Errc::Unsupported:
        case Errc::Io:
        case Errc::NotFound:         // nobody lives there
        case Errc::AlreadyExists:    // somebody does
        case Errc::InvalidArgument:  // the cluster knows better, or the options
        case Errc::Limit:            // started too often
            return true;
        default:
            return false;
    }
}

}  // namespace asterias::app
