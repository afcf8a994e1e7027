// The C++ client of the Supvisors event interface. This is the only header that you need.
//
//     #include <supvisors/event.hpp>
//
//     supvisors::event::Subscriber subscriber(65002);
//     subscriber.subscribe_all();
//     while (const auto event = subscriber.receive(std::chrono::seconds(10))) {
//         std::cout << supvisors::event::to_line(*event) << '\n';
//     }
//
// The library is header-only and requires C++23, cppzmq and nlohmann_json. wire/README.md describes
// the protocol.

#pragma once

#if __cplusplus < 202302L
#error "Supvisors requires C++23. Hint: compile with -std=c++23, using GCC 16 or later"
// Compilers continue after #error, but a missing file stops them before many follow-up errors.
#include <stopping because C++23 is required>
#endif

#include "event/connection.hpp"
#include "event/decode.hpp"
#include "event/errors.hpp"
#include "event/model.hpp"
#include "event/schema.hpp"
#include "event/subscriber.hpp"
#include "event/sync/subscriber.hpp"
#include "event/sync/synchroniser.hpp"
#include "event/sync/text.hpp"
#include "event/text.hpp"
