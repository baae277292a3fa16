// The catalogue in words, for people.
#include "core/catalogue/catalogue.h"

namespace asterias::catalogue {

std::string_view word_of(State state) {
    switch (state) {
        case State::Serving:
            return "serving";
        case State::Founding:
            return "being founded";
        case State::Fencing:
            return "about to be given its keys";
        case State::Copying:
            return "its keys are moved to it";
        case State::Opening:
            return "about to serve";
        case State::Clearing:
            return "serving, moved keys are deleted where they were";
        case State::Closing:
            return "being closed";
        case State::Lifting:
            return "being dropped";
    }
    return "?";
}

std::string_view word_of(Tenure tenure) {
    switch (tenure) {
        case Tenure::Holds:
            return "serving";
        case Tenure::Filling:
            return "being filled";
        case Tenure::Taking:
            return "about to serve";
        case Tenure::Retiring:
        case Tenure::Retired:
            return "retired";
        case Tenure::CalledOff:
            return "called off";
    }
    return "?";
}

}  // namespace asterias::catalogue
