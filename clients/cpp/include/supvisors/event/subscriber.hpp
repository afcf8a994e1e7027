// The client for plain events (dialect 1).
//
// Subscriber returns one Event at a time, or passes each to a Listener. A malformed message is
// dropped and counted, and never stops the client.

#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <numeric>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <zmq.hpp>

#include "connection.hpp"
#include "decode.hpp"
#include "errors.hpp"
#include "model.hpp"
#include "schema.hpp"

namespace supvisors::event {

// Derive from this class and override the methods for the messages that you need.
class Listener {
public:
    Listener() = default;
    Listener(const Listener&) = default;
    Listener& operator=(const Listener&) = default;
    Listener(Listener&&) = default;
    Listener& operator=(Listener&&) = default;
    virtual ~Listener() = default;

    virtual void on_supvisors_status(const SupvisorsStatus& /*status*/) {}
    virtual void on_address_status(const AddressStatus& /*status*/) {}
    virtual void on_application_status(const ApplicationStatus& /*status*/) {}
    virtual void on_process_status(const ProcessStatus& /*status*/) {}
    virtual void on_process_event(const ProcessEvent& /*event*/) {}
    virtual void on_health_status(const HealthStatus& /*status*/) {}
    virtual void on_alarm_status(const AlarmStatus& /*status*/) {}
};

// Calls the listener's method for this type of event.
inline void dispatch(const Event& event, Listener& listener) {
    std::visit(
        overloaded{
            [&](const SupvisorsStatus& status) { listener.on_supvisors_status(status); },
            [&](const AddressStatus& status) { listener.on_address_status(status); },
            [&](const ApplicationStatus& status) { listener.on_application_status(status); },
            [&](const ProcessStatus& status) { listener.on_process_status(status); },
            [&](const ProcessEvent& happened) { listener.on_process_event(happened); },
            [&](const HealthStatus& status) { listener.on_health_status(status); },
            [&](const AlarmStatus& status) { listener.on_alarm_status(status); },
        },
        event);
}

// Receives the events of one agent. It connects on construction, and restores the connection and
// the subscriptions when the agent restarts. Use it from one thread at a time. It starts no threads
// apart from those of the ZeroMQ context.
//
// Throws std::invalid_argument for an invalid port, host or key, and zmq::error_t for a ZeroMQ
// error.
class Subscriber {
public:
    using RefusedHandler = std::function<void(const WireError&)>;

    // Connects to the agent on this host. `port` is the agent's event_port option.
    explicit Subscriber(int port) : Subscriber(std::string("127.0.0.1"), port) {}
    Subscriber(std::string host, int port)
        : Subscriber(Options{.host = std::move(host), .port = port}) {}
    explicit Subscriber(const Options& options) : connection_(options) {}

    // ZeroMQ counts subscriptions: if you subscribe twice, you must unsubscribe twice.
    // unsubscribe_all only cancels one call of subscribe_all.
    void subscribe_all() { connection_.subscribe(""); }
    void subscribe_supvisors_status() { connection_.subscribe(header_of<SupvisorsStatus>); }
    void subscribe_address_status() { connection_.subscribe(header_of<AddressStatus>); }
    void subscribe_application_status() { connection_.subscribe(header_of<ApplicationStatus>); }
    void subscribe_process_status() { connection_.subscribe(header_of<ProcessStatus>); }
    void subscribe_process_event() { connection_.subscribe(header_of<ProcessEvent>); }
    void subscribe_health_status() { connection_.subscribe(header_of<HealthStatus>); }
    void subscribe_alarm_status() { connection_.subscribe(header_of<AlarmStatus>); }

    void unsubscribe_all() { connection_.unsubscribe(""); }
    void unsubscribe_supvisors_status() { connection_.unsubscribe(header_of<SupvisorsStatus>); }
    void unsubscribe_address_status() { connection_.unsubscribe(header_of<AddressStatus>); }
    void unsubscribe_application_status() {
        connection_.unsubscribe(header_of<ApplicationStatus>);
    }
    void unsubscribe_process_status() { connection_.unsubscribe(header_of<ProcessStatus>); }
    void unsubscribe_process_event() { connection_.unsubscribe(header_of<ProcessEvent>); }
    void unsubscribe_health_status() { connection_.unsubscribe(header_of<HealthStatus>); }
    void unsubscribe_alarm_status() { connection_.unsubscribe(header_of<AlarmStatus>); }

    // Returns the next event. Returns std::nullopt after `timeout`, or when a signal interrupts the
    // wait, so that your loop can check a flag that the signal handler set. A timeout of 0 does not
    // wait, and a negative one waits indefinitely. Malformed messages do not end the wait.
    [[nodiscard]] std::optional<Event> receive(std::chrono::milliseconds timeout) {
        const auto deadline = detail::deadline_after(timeout);
        while (const auto frames = connection_.receive(deadline)) {
            try {
                Event event = decode(*frames);
                ++received_;
                return event;
            } catch (const WireError& error) {
                ++refused_[static_cast<std::size_t>(error.reason())];
                if (handler_) {
                    handler_(error);
                }
            }
        }
        return std::nullopt;
    }

    // Passes each event to the listener in this thread, until `is_over` returns true. `is_over` is
    // called after each event and at least every `listen_wait`. An exception from the listener
    // propagates to the caller, who can call listen again without losing events.
    void listen(Listener& listener, const std::function<bool()>& is_over) {
        while (!is_over()) {
            if (const std::optional<Event> event = receive(listen_wait)) {
                dispatch(*event, listener);
            }
        }
    }
    static constexpr std::chrono::milliseconds listen_wait{500};

    // Sets a handler for dropped messages. It is called in the receiving thread.
    void on_refused(RefusedHandler handler) { handler_ = std::move(handler); }

    // The numbers of received and of dropped messages. The latter is also available by reason.
    [[nodiscard]] std::uint64_t received() const noexcept { return received_; }
    [[nodiscard]] std::uint64_t refused() const noexcept {
        return std::accumulate(refused_.begin(), refused_.end(), std::uint64_t{0});
    }
    [[nodiscard]] std::uint64_t refused(Reason reason) const noexcept {
        return refused_[static_cast<std::size_t>(reason)];
    }

    // Returns the socket, so that you can poll it together with others. Read it only through
    // `receive`. Readiness is edge-triggered, so call receive(0ms) until it returns std::nullopt.
    [[nodiscard]] zmq::socket_ref handle() noexcept { return connection_.handle(); }

private:
    detail::Connection connection_;
    RefusedHandler handler_;
    std::uint64_t received_ = 0;
    std::array<std::uint64_t, states<Reason>.size()> refused_{};
};

}  // namespace supvisors::event
