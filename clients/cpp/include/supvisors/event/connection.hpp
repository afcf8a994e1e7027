// The connection options, the CURVE keys and the ZeroMQ socket of a client.
//
// A connection starts no threads apart from those of ZeroMQ, and closes its socket before its
// context.

#pragma once

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <format>
#include <fstream>
#include <limits>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>
#include <vector>
#include <zmq.hpp>

namespace supvisors::event {

// The keys for an encrypted connection to another host. Each has 40 characters.
struct Curve {
    std::string server_key;  // the host's public key, which `supvisors keys show` prints there
    std::string secret_key;  // the client's secret key; its public key must be added on that host

    // Reads the secret key from a file that `supvisors keys client make` created. Throws
    // std::invalid_argument if the file cannot be read, contains no valid key, or can be read by
    // other users.
    [[nodiscard]] static Curve load(std::string server_key, const std::string& path) {
        std::string key;
        std::ifstream file(path);
        if (!(file >> key) || !is_key(key)) {
            throw std::invalid_argument(path + ": cannot read a key (40 characters of Z85)");
        }
        if (others_may_read(path)) {
            throw std::invalid_argument(path + ": others may read this secret key: run 'chmod 600 " +
                                        path + "'; if others had access, make a new key");
        }
        return {std::move(server_key), std::move(key)};
    }

    static constexpr std::size_t key_length = 40;

    [[nodiscard]] static bool is_key(const std::string& text) noexcept {
        std::array<std::uint8_t, key_length / 5 * 4> bytes{};
        return text.size() == key_length &&
               zmq_z85_decode(bytes.data(), text.c_str()) != nullptr;
    }

    [[nodiscard]] static bool others_may_read(const std::string& path) noexcept {
        struct stat info {};
        // If another user owns the file, group access is how that user shares it with us.
        return ::stat(path.c_str(), &info) != 0 ||
               (info.st_mode & (info.st_uid == ::geteuid() ? 077U : 007U)) != 0;
    }
};

struct Options {
    std::string host = "127.0.0.1";      // a host name, an IPv4 address or an IPv6 address
    int port = 65002;                    // the event_port option in [supvisors]
    std::optional<Curve> curve{};        // required for a connection to another host
    int receive_high_water_mark = 100'000;  // the maximum number of queued messages
    zmq::context_t* context = nullptr;   // optional; it must outlive the client
};

namespace detail {

// Returns the ZeroMQ endpoint. Throws std::invalid_argument for an invalid host or port.
[[nodiscard]] inline std::string endpoint_of(const Options& options) {
    constexpr std::string_view allowed =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:%-";
    if (options.port < 1 || options.port > std::numeric_limits<std::uint16_t>::max()) {
        throw std::invalid_argument(std::format("port must be 1 to 65535, not {}", options.port));
    }
    if (options.host.empty() ||
        options.host.find_first_not_of(allowed) != std::string::npos) {
        throw std::invalid_argument("host must be a name or an address, not '" + options.host +
                                    "'");
    }
    const bool is_ipv6 = options.host.contains(':');
    const std::string host = is_ipv6 ? "[" + options.host + "]" : options.host;
    return std::format("tcp://{}:{}", host, options.port);
}

class Connection {
public:
    using Clock = std::chrono::steady_clock;

    // Dialect 2 needs an XSUB socket. Its topics begin with 0x01, and a SUB socket of ZeroMQ 4.3
    // never removes such a topic, so it would repeat all earlier requests on every reconnection.
    explicit Connection(const Options& options, zmq::socket_type kind = zmq::socket_type::sub)
        : own_(options.context == nullptr ? std::make_unique<zmq::context_t>() : nullptr),
          socket_(own_ ? *own_ : *options.context, kind),
          kind_(kind) {
        configure(options);
        socket_.connect(endpoint_of(options));
    }
    ~Connection() = default;
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;
    Connection(Connection&&) = default;
    Connection& operator=(Connection&& other) noexcept {
        socket_ = std::move(other.socket_);  // first, as closing a context waits for its sockets
        own_ = std::move(other.own_);
        kind_ = other.kind_;
        parts_ = std::move(other.parts_);
        return *this;
    }

    void subscribe(std::string_view topic) {
        if (kind_ == zmq::socket_type::xsub) {
            send('\1', topic);
        } else {
            socket_.set(zmq::sockopt::subscribe, zmq::buffer(topic));
        }
    }
    void unsubscribe(std::string_view topic) {
        if (kind_ == zmq::socket_type::xsub) {
            send('\0', topic);
        } else {
            socket_.set(zmq::sockopt::unsubscribe, zmq::buffer(topic));
        }
    }

    // Returns the frames of the next message, which are valid until the next call. Returns
    // std::nullopt at the deadline, if there is one, or when a signal interrupts the wait.
    [[nodiscard]] std::optional<std::vector<std::string_view>> receive(
        std::optional<Clock::time_point> deadline) {
        try {
            while (!try_receive()) {
                const auto wait = remaining(deadline);
                zmq::pollitem_t item{socket_.handle(), 0, ZMQ_POLLIN, 0};
                if (zmq::poll(&item, 1, wait) == 0 && deadline && Clock::now() >= *deadline) {
                    return std::nullopt;
                }
            }
        } catch (const zmq::error_t& error) {
            if (error.num() != EINTR) {
                throw;
            }
            return std::nullopt;
        }
        std::vector<std::string_view> frames;
        frames.reserve(parts_.size());
        for (const zmq::message_t& part : parts_) {
            frames.push_back(part.to_string_view());
        }
        return frames;
    }

    [[nodiscard]] zmq::socket_ref handle() noexcept { return socket_; }

private:
    void configure(const Options& options) {
        socket_.set(zmq::sockopt::linger, 0);
        // An agent starts publishing 0.3 s after it opens its port, so reconnect sooner than that.
        socket_.set(zmq::sockopt::reconnect_ivl, 50);
        // An unreachable host does not even reject the connection.
        socket_.set(zmq::sockopt::connect_timeout, 3'000);
        // TCP keepalive detects a dead host within 30 s. ZMTP heartbeats are not used: if the
        // publisher exits during a slow callback, ZeroMQ aborts this process at the next heartbeat
        // ("Assertion failed: !_io_error").
        socket_.set(zmq::sockopt::tcp_keepalive, 1);
        socket_.set(zmq::sockopt::tcp_keepalive_idle, 10);
        socket_.set(zmq::sockopt::tcp_keepalive_intvl, 10);
        socket_.set(zmq::sockopt::tcp_keepalive_cnt, 2);
        socket_.set(zmq::sockopt::rcvhwm, options.receive_high_water_mark);
        socket_.set(zmq::sockopt::ipv6, options.host.contains(':'));
        if (options.curve) {
            secure(*options.curve);
        }
    }

    void secure(const Curve& curve) {
        std::array<char, Curve::key_length + 1> own_public{};
        if (!Curve::is_key(curve.server_key) || !Curve::is_key(curve.secret_key) ||
            zmq_curve_public(own_public.data(), curve.secret_key.c_str()) != 0) {
            throw std::invalid_argument("a CURVE key must be 40 characters of Z85");
        }
        socket_.set(zmq::sockopt::curve_serverkey, curve.server_key);
        socket_.set(zmq::sockopt::curve_publickey, own_public.data());
        socket_.set(zmq::sockopt::curve_secretkey, curve.secret_key);
    }

    void send(char what, std::string_view topic) {
        const std::string message = what + std::string(topic);
        socket_.send(zmq::buffer(message), zmq::send_flags::none);
    }

    // Receives a queued message without waiting. ZeroMQ delivers all of its frames or none.
    bool try_receive() {
        parts_.clear();
        do {
            parts_.emplace_back();
            if (!socket_.recv(parts_.back(), zmq::recv_flags::dontwait)) {
                parts_.clear();
                return false;
            }
        } while (parts_.back().more());
        return true;
    }

    static std::chrono::milliseconds remaining(std::optional<Clock::time_point> deadline) {
        if (!deadline) {
            return std::chrono::milliseconds(-1);
        }
        const auto left = std::chrono::ceil<std::chrono::milliseconds>(*deadline - Clock::now());
        return std::max(left, std::chrono::milliseconds(0));
    }

    std::unique_ptr<zmq::context_t> own_;
    zmq::socket_t socket_;
    zmq::socket_type kind_;
    std::vector<zmq::message_t> parts_;
};

// Converts a timeout to a deadline. As in ZeroMQ, a negative timeout means no deadline.
[[nodiscard]] inline std::optional<Connection::Clock::time_point> deadline_after(
    std::chrono::milliseconds timeout) {
    if (timeout.count() < 0) {
        return std::nullopt;
    }
    const auto now = Connection::Clock::now();
    // Compare in milliseconds, because a long timeout would overflow the clock's nanoseconds.
    const auto longest =
        std::chrono::floor<std::chrono::milliseconds>(Connection::Clock::time_point::max() - now);
    return timeout >= longest ? Connection::Clock::time_point::max() : now + timeout;
}

}  // namespace detail

}  // namespace supvisors::event
