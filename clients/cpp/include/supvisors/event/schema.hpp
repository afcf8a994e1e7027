// The keys of each message body, used for both decoding and encoding.
//
// Each struct in model.hpp has a Schema with its header and keys. The keys, their order and their
// ranges must match wire/schema/. A new header needs a struct, a Schema and an alternative of
// Event.

#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>

#include "model.hpp"

namespace supvisors::event::detail {

// The largest integer that all JSON parsers read exactly; some round above 2^53-1.
inline constexpr std::int64_t time_max = (std::int64_t{1} << 53) - 1;
inline constexpr std::int64_t percent_max = 100;
inline constexpr std::int64_t pid_max = 2147483647;

// Maps a JSON key to a struct member. For an integer, `max` is the highest valid value.
template <class Body, class Type>
struct Key {
    std::string_view name;
    Type Body::*member;
    std::int64_t max = 0;
};

// A key that holds the name of a state whose code is in another key.
template <class Body, class State>
struct NameOf {
    std::string_view name;
    State Body::*member;
};

template <class Body>
struct Schema;

template <>
struct Schema<SupvisorsStatus> {
    static constexpr std::string_view header = "supvisors";
    static constexpr std::tuple keys{
        Key{"statecode", &SupvisorsStatus::state},
        NameOf{"statename", &SupvisorsStatus::state},
    };
};

template <>
struct Schema<AddressStatus> {
    static constexpr std::string_view header = "address";
    static constexpr std::tuple keys{
        Key{"address_name", &AddressStatus::address_name},
        Key{"statecode", &AddressStatus::state},
        NameOf{"statename", &AddressStatus::state},
        Key{"remote_time", &AddressStatus::remote_time_ms, time_max},
        Key{"local_time", &AddressStatus::local_time_ms, time_max},
        Key{"loading", &AddressStatus::loading, percent_max},
    };
};

template <>
struct Schema<ApplicationStatus> {
    static constexpr std::string_view header = "application";
    static constexpr std::tuple keys{
        Key{"application_name", &ApplicationStatus::application_name},
        Key{"statecode", &ApplicationStatus::state},
        NameOf{"statename", &ApplicationStatus::state},
        Key{"major_failure", &ApplicationStatus::major_failure},
        Key{"minor_failure", &ApplicationStatus::minor_failure},
    };
};

template <>
struct Schema<ProcessStatus> {
    static constexpr std::string_view header = "process";
    static constexpr std::tuple keys{
        Key{"application_name", &ProcessStatus::application_name},
        Key{"process_name", &ProcessStatus::process_name},
        Key{"statecode", &ProcessStatus::state},
        NameOf{"statename", &ProcessStatus::state},
        Key{"expected_exit", &ProcessStatus::expected_exit},
        Key{"last_event_time", &ProcessStatus::last_event_time_s, time_max},
        Key{"addresses", &ProcessStatus::addresses},
    };
};

template <>
struct Schema<ProcessEvent> {
    static constexpr std::string_view header = "event";
    static constexpr std::tuple keys{
        Key{"group", &ProcessEvent::group},
        Key{"name", &ProcessEvent::name},
        Key{"state", &ProcessEvent::state},
        Key{"expected", &ProcessEvent::expected},
        Key{"now", &ProcessEvent::now_s, time_max},
        Key{"pid", &ProcessEvent::pid, pid_max},
        Key{"address", &ProcessEvent::address},
    };
};

template <>
struct Schema<HealthStatus> {
    static constexpr std::string_view header = "health";
    static constexpr std::tuple keys{
        Key{"application_name", &HealthStatus::application_name},
        Key{"process_name", &HealthStatus::process_name},
        Key{"address", &HealthStatus::address},
        Key{"statecode", &HealthStatus::state},
        NameOf{"statename", &HealthStatus::state},
        Key{"reason", &HealthStatus::reason},
    };
};

template <>
struct Schema<AlarmStatus> {
    static constexpr std::string_view header = "alarm";
    static constexpr std::tuple keys{
        Key{"application_name", &AlarmStatus::application_name},
        Key{"statecode", &AlarmStatus::state},
        NameOf{"statename", &AlarmStatus::state},
    };
};

// Calls a function with each key of a body, in their order.
template <class Body, class Function>
constexpr void for_each_key(Function&& function) {
    std::apply([&](const auto&... keys) { (function(keys), ...); }, Schema<Body>::keys);
}

// Describes how two fields contradict each other, or returns an empty string. Only an exit can be
// unexpected, and only a running or stopping process has a pid.
[[nodiscard]] inline std::string_view contradiction(const ProcessStatus& body) noexcept {
    const bool fine = body.expected_exit || body.state == ProcessState::exited;
    return fine ? "" : "expected_exit is false in a state other than EXITED";
}

[[nodiscard]] inline std::string_view contradiction(const ProcessEvent& body) noexcept {
    const bool alive =
        body.state == ProcessState::running || body.state == ProcessState::stopping;
    if (body.pid != 0 && !alive) {
        return "there is a pid in a state other than RUNNING and STOPPING";
    }
    const bool fine = body.expected || body.state == ProcessState::exited;
    return fine ? "" : "expected is false in a state other than EXITED";
}

template <class Body>
[[nodiscard]] std::string_view contradiction(const Body& /*body*/) noexcept {
    return {};
}

}  // namespace supvisors::event::detail

namespace supvisors::event {

// The header of a message type: the first frame of its messages, and the topic to subscribe to.
template <class Body>
inline constexpr std::string_view header_of = detail::Schema<Body>::header;

}  // namespace supvisors::event
