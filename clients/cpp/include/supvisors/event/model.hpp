// The messages of the event interface as structs, and their states as enums.
//
// State codes and names never change (see wire/README.md). Times are plain integers with the unit
// in their name, because a malicious value could overflow std::chrono's nanoseconds.

#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace supvisors::event {

enum class SupvisorsState {
    initialization = 0,
    deployment = 1,
    operation = 2,
    conciliation = 3,
    restarting = 4,
    shutting_down = 5,
    shutdown = 6,
};

enum class AddressState {
    unknown = 0,
    checking = 1,
    running = 2,
    silent = 3,
    isolating = 4,
    isolated = 5,
};

enum class ApplicationState {
    stopped = 0,
    starting = 1,
    running = 2,
    stopping = 3,
};

// The codes and names are the same as in Supervisor.
enum class ProcessState {
    stopped = 0,
    starting = 10,
    running = 20,
    backoff = 30,
    stopping = 40,
    exited = 100,
    fatal = 200,
    unknown = 1000,
};

// The result of the health checks of a process on one host.
enum class HealthState {
    none = 0,       // not alive, or without checks
    waiting = 1,    // not RUNNING yet, or the readiness check has not passed yet
    ready = 2,
    late = 3,       // the readiness check has not passed in time
    unhealthy = 4,  // the liveness check has failed, or the memory limit is exceeded
};

// The health status of an application in an alarm.
enum class AlarmState {
    healthy = 0,   // the application runs again, or was stopped or removed
    degraded = 1,  // a process or one of its copies has failed, and the rest runs
    down = 2,      // a required process is down, or nothing of the application runs
};

// A state and its name in the protocol.
template <class State>
struct Named {
    State state;
    std::string_view name;
};

// All values of a state enum in the order of their codes, as in states<ProcessState>.
template <class State>
inline constexpr std::array<Named<State>, 0> states{};

template <>
inline constexpr std::array<Named<SupvisorsState>, 7> states<SupvisorsState>{{
    {SupvisorsState::initialization, "INITIALIZATION"},
    {SupvisorsState::deployment, "DEPLOYMENT"},
    {SupvisorsState::operation, "OPERATION"},
    {SupvisorsState::conciliation, "CONCILIATION"},
    {SupvisorsState::restarting, "RESTARTING"},
    {SupvisorsState::shutting_down, "SHUTTING_DOWN"},
    {SupvisorsState::shutdown, "SHUTDOWN"},
}};

template <>
inline constexpr std::array<Named<AddressState>, 6> states<AddressState>{{
    {AddressState::unknown, "UNKNOWN"},
    {AddressState::checking, "CHECKING"},
    {AddressState::running, "RUNNING"},
    {AddressState::silent, "SILENT"},
    {AddressState::isolating, "ISOLATING"},
    {AddressState::isolated, "ISOLATED"},
}};

template <>
inline constexpr std::array<Named<ApplicationState>, 4> states<ApplicationState>{{
    {ApplicationState::stopped, "STOPPED"},
    {ApplicationState::starting, "STARTING"},
    {ApplicationState::running, "RUNNING"},
    {ApplicationState::stopping, "STOPPING"},
}};

template <>
inline constexpr std::array<Named<ProcessState>, 8> states<ProcessState>{{
    {ProcessState::stopped, "STOPPED"},
    {ProcessState::starting, "STARTING"},
    {ProcessState::running, "RUNNING"},
    {ProcessState::backoff, "BACKOFF"},
    {ProcessState::stopping, "STOPPING"},
    {ProcessState::exited, "EXITED"},
    {ProcessState::fatal, "FATAL"},
    {ProcessState::unknown, "UNKNOWN"},
}};

template <>
inline constexpr std::array<Named<HealthState>, 5> states<HealthState>{{
    {HealthState::none, "NONE"},
    {HealthState::waiting, "WAITING"},
    {HealthState::ready, "READY"},
    {HealthState::late, "LATE"},
    {HealthState::unhealthy, "UNHEALTHY"},
}};

template <>
inline constexpr std::array<Named<AlarmState>, 3> states<AlarmState>{{
    {AlarmState::healthy, "HEALTHY"},
    {AlarmState::degraded, "DEGRADED"},
    {AlarmState::down, "DOWN"},
}};

// Returns the name of a state in the protocol, or an empty string for an invalid value.
template <class State>
[[nodiscard]] constexpr std::string_view to_string(State state) noexcept {
    for (const auto& named : states<State>) {
        if (named.state == state) {
            return named.name;
        }
    }
    return {};
}

// Returns the state with this code, or std::nullopt if the code is unknown.
template <class State>
[[nodiscard]] constexpr std::optional<State> state_of(std::int64_t code) noexcept {
    for (const auto& named : states<State>) {
        if (static_cast<std::int64_t>(named.state) == code) {
            return named.state;
        }
    }
    return std::nullopt;
}

// The state of the whole cluster. Header: supvisors.
struct SupvisorsStatus {
    SupvisorsState state = SupvisorsState::initialization;

    bool operator==(const SupvisorsStatus&) const = default;
};

// The state of one host, which is a supervisord and its agent. Header: address.
struct AddressStatus {
    std::string address_name;
    AddressState state = AddressState::unknown;
    std::int64_t remote_time_ms = 0;  // Unix time of its last TICK on its own clock, or 0
    std::int64_t local_time_ms = 0;   // Unix time at which the publisher received that TICK
    std::int32_t loading = 0;         // total expected load of its processes, in percent

    bool operator==(const AddressStatus&) const = default;
};

// The state of one application, which is a Supervisor group. Header: application.
struct ApplicationStatus {
    std::string application_name;
    ApplicationState state = ApplicationState::stopped;
    bool major_failure = false;  // a required process is not started
    bool minor_failure = false;  // an optional process is not started

    bool operator==(const ApplicationStatus&) const = default;
};

// The state of one process across all hosts. Header: process.
struct ProcessStatus {
    std::string application_name;
    std::string process_name;
    ProcessState state = ProcessState::stopped;
    bool expected_exit = true;           // false only after an unexpected exit
    std::int64_t last_event_time_s = 0;  // Unix time of its last event on any host, or 0
    std::vector<std::string> addresses;  // the hosts that run it, in the order of address_list

    bool operator==(const ProcessStatus&) const = default;
};

// A state change of one process on one host. Header: event.
struct ProcessEvent {
    std::string group;
    std::string name;
    ProcessState state = ProcessState::stopped;
    bool expected = true;    // false only after an unexpected exit
    std::int64_t now_s = 0;  // Unix time of the change, on the clock of that host
    std::int32_t pid = 0;    // 0 unless the state is running or stopping
    std::string address;

    bool operator==(const ProcessEvent&) const = default;
};

// The health of one process on one host. Header: health.
struct HealthStatus {
    std::string application_name;
    std::string process_name;
    std::string address;
    HealthState state = HealthState::none;
    std::string reason;  // why it is waiting, late or unhealthy; only for display

    bool operator==(const HealthStatus&) const = default;
};

// The failure or recovery of an application. Header: alarm.
struct AlarmStatus {
    std::string application_name;
    AlarmState state = AlarmState::healthy;

    bool operator==(const AlarmStatus&) const = default;
};

// Any message of the event interface. Use std::visit or std::get_if to access it.
using Event = std::variant<SupvisorsStatus, AddressStatus, ApplicationStatus, ProcessStatus,
                           ProcessEvent, HealthStatus, AlarmStatus>;

// Combines lambdas into a visitor: std::visit(overloaded{[](const ProcessEvent& e) {…}, …}, event).
template <class... Lambdas>
struct overloaded : Lambdas... {
    using Lambdas::operator()...;
};

}  // namespace supvisors::event
