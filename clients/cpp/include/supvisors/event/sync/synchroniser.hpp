// The client's state machine for dialect 2, which wire/README.md specifies for all languages.
//
// It uses no sockets, clocks or threads: the caller passes in the messages and the time. It outputs
// Joined, and then each change once and in order. Messages that cannot be recovered become a Gap.

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iterator>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "cluster.hpp"
#include "event_log.hpp"
#include "messages.hpp"
#include "outputs.hpp"
#include "requests.hpp"
#include "retry.hpp"
#include "statuses.hpp"
#include "watermarks.hpp"

namespace supvisors::event {

// Selects the messages that a synchronised client receives, and where it starts.
struct Wish {
    // The message types to receive. The default is all of them.
    std::vector<std::string> headers{detail::all_headers.begin(), detail::all_headers.end()};
    // The saved cursor of an earlier run. The process events after it are replayed first.
    std::optional<Cursor> cursor;
    // Replay the process events since this Unix time. Cannot be combined with `cursor`.
    std::optional<std::int64_t> since_ms;
    // A unique client name of 1 to 32 characters from A-Z a-z 0-9 _ -. If it is empty,
    // SyncSubscriber generates one.
    std::string client;
};

// The state machine for one connection. Apply the Subscribe and Unsubscribe outputs in order to one
// XSUB socket. Pass every message to receive, and call wake at wake_at if no message is waiting.
class Synchroniser {
public:
    // Throws std::invalid_argument if `headers` is empty or has an unknown header, or if the client
    // name is invalid. It also throws if both cursor and since_ms are set, or one of them is set
    // without the header "event".
    explicit Synchroniser(const Wish& wish)
        : client_(wish.client),
          headers_(chosen(wish)),
          has_events_(std::ranges::contains(headers_, header_of<ProcessEvent>)),
          statuses_(headers_, snapshot_),
          events_(replay_, wish.cursor, wish.since_ms) {}
    ~Synchroniser() = default;
    Synchroniser(const Synchroniser&) = delete;  // its members point to each other
    Synchroniser& operator=(const Synchroniser&) = delete;
    Synchroniser(Synchroniser&&) = delete;
    Synchroniser& operator=(Synchroniser&&) = delete;

    // Returns the initial subscriptions. Call it once, before any other method.
    [[nodiscard]] Outputs start(Instant now) {
        Outputs outputs;
        for (const std::string_view header : headers_) {
            outputs.emplace_back(Subscribe{detail::topic_of(header)});
        }
        outputs.emplace_back(Subscribe{detail::topic_of(detail::removed_name)});
        outputs.emplace_back(Subscribe{detail::topic_of(detail::heartbeat_name)});
        snapshot_.schedule(now);
        detail::append(outputs, wake(now));
        return outputs;
    }

    // Processes a message. Throws WireError, and changes nothing, if it is not valid in dialect 2.
    [[nodiscard]] Outputs receive(Instant now, const std::vector<std::string_view>& frames) {
        detail::Message message = detail::decode_sync(frames);
        const std::string& stream = detail::stream_of(message);
        Outputs outputs;
        if (!std::ranges::contains(old_streams_, stream) && is_expected(message)) {
            if (stream != stream_) {
                outputs = enter(now, stream);
            }
            detail::append(outputs, handle(now, std::move(message)));
            confirm(now, outputs);
        }
        detail::append(outputs, wake(now));
        return outputs;
    }

    // Sends or retries the requests that are due, and checks whether the state is stale.
    [[nodiscard]] Outputs wake(Instant now) {
        Outputs outputs;
        if (snapshot_.is_due(now)) {
            swap(outputs, snapshot_.send(now, [&](int slot) {
                return detail::snapshot_topic(client_, slot, headers_);
            }), snapshot_.topic());
        }
        if (replay_.is_due(now)) {
            const auto [journal, from] = events_.wanted();
            swap(outputs, replay_.send(now, [&](int slot) {
                return detail::replay_topic(client_, slot, journal, from);
            }), replay_.topic());
        }
        if (stale_at_ && *stale_at_ <= now) {
            stale_at_.reset();
            is_stale_ = true;
            outputs.emplace_back(Stale{});
        }
        return outputs;
    }

    // The time at which to call wake, or std::nullopt if there is no need.
    [[nodiscard]] std::optional<Instant> wake_at() const {
        const auto request = deadline();
        return request && stale_at_ ? std::min(request, stale_at_) : request ? request : stale_at_;
    }

    // Whether the cluster state may be out of date: true from Stale until Current.
    [[nodiscard]] bool is_stale() const noexcept { return is_stale_; }

    // The time at which the next request is sent, or std::nullopt if none is pending.
    [[nodiscard]] std::optional<Instant> deadline() const {
        const auto snapshot = snapshot_.due();
        const auto replay = replay_.due();
        return snapshot && replay ? std::min(snapshot, replay) : snapshot ? snapshot : replay;
    }

    [[nodiscard]] const Cluster& cluster() const noexcept { return statuses_.cluster(); }

    // The position to resume from. Empty before the first snapshot, and without a journal.
    [[nodiscard]] std::optional<Cursor> cursor() const { return events_.cursor(); }

    // The journal ID and the record numbers of the cursor, without its event IDs.
    [[nodiscard]] detail::JournalPosition journal_position() const {
        return events_.journal_position();
    }

    // Returns the event IDs that became known since the last call without being output as events. A
    // caller that maintains its own cursor must add them to it.
    [[nodiscard]] std::vector<SourceId> take_noted() { return events_.take_noted(); }

private:
    // The number of finished streams to remember, so that their late messages are ignored.
    static constexpr std::size_t old_streams_max = 8;
    // The state is stale after this long without a message that confirms it.
    static constexpr Instant stale_after{5.0};

    // Validates a Wish, and returns its headers in protocol order.
    static std::vector<std::string_view> chosen(const Wish& wish) {
        for (const std::string& header : wish.headers) {
            if (!std::ranges::contains(detail::all_headers, header)) {
                throw std::invalid_argument("'" + header + "' is not a valid header");
            }
        }
        if (wish.headers.empty()) {
            throw std::invalid_argument("at least one header is required");
        }
        if (!detail::is_identity(wish.client)) {
            throw std::invalid_argument("client must be 1 to 32 characters (A-Za-z0-9_-), not '" +
                                        wish.client + "'");
        }
        if (wish.cursor && wish.since_ms) {
            throw std::invalid_argument("cursor cannot be combined with since_ms");
        }
        if (wish.since_ms && (*wish.since_ms < 0 || *wish.since_ms > detail::time_max)) {
            throw std::invalid_argument("since_ms must be 0 to 2^53-1");
        }
        if ((wish.cursor || wish.since_ms) &&
            !std::ranges::contains(wish.headers, header_of<ProcessEvent>)) {
            throw std::invalid_argument("cursor and since_ms require the header 'event'");
        }
        std::vector<std::string_view> headers;
        std::ranges::copy_if(detail::all_headers, std::back_inserter(headers), [&](auto header) {
            return std::ranges::contains(wish.headers, header);
        });
        return headers;
    }

    static void swap(Outputs& outputs, std::string before, const std::string& after) {
        if (!before.empty()) {
            outputs.emplace_back(Unsubscribe{std::move(before)});
        }
        outputs.emplace_back(Subscribe{after});
    }

    // Postpones or ends the stale state, if the statuses are complete after a message.
    void confirm(Instant now, Outputs& outputs) {
        if (!statuses_.has_joined() || (is_stale_ && events_.is_replaying())) {
            return;
        }
        if (snapshot_.due() || is_publisher_stale_) {
            if (!stale_at_ && !is_stale_) {
                stale_at_ = now;  // the very first snapshot is stale
            }
            return;
        }
        stale_at_ = now + stale_after;
        if (std::exchange(is_stale_, false)) {
            outputs.emplace_back(Current{});
        }
    }

    // Returns false for a response that does not match the current request.
    [[nodiscard]] bool is_expected(const detail::Message& message) const {
        if (const auto* snapshot = std::get_if<detail::Snapshot>(&message)) {
            return snapshot->topic == snapshot_.topic();
        }
        // A page is unsubscribed once received, or the agent would resend it on every reconnection.
        const auto* page = std::get_if<detail::Page>(&message);
        return page == nullptr || (page->topic == replay_.topic() && replay_.due());
    }

    // Switches to the stream of a new publisher, whose sequence numbers are not yet known.
    Outputs enter(Instant now, const std::string& stream) {
        if (!stream_.empty()) {
            old_streams_.push_back(stream_);
            if (old_streams_.size() > old_streams_max) {
                old_streams_.pop_front();
            }
        }
        stream_ = stream;
        snapshot_.expect(now);  // its request was sent again with the connection
        statuses_.enter();
        return has_events_ ? events_.enter(now) : Outputs{};
    }

    Outputs handle(Instant now, detail::Message&& message) {
        return std::visit([&](auto& kind) { return handle(now, kind); }, message);
    }

    Outputs handle(Instant now, detail::Live& live) {
        if (live.header != header_of<ProcessEvent>) {
            return statuses_.handle(now, std::move(live));
        }
        return has_events_ ? events_.handle(now, std::move(live)) : Outputs{};
    }

    Outputs handle(Instant now, detail::Removed& removed) {
        return statuses_.handle(now, std::move(removed));
    }

    Outputs handle(Instant now, const detail::Heartbeat& heartbeat) {
        Outputs outputs = statuses_.compare(now, heartbeat.positions);
        detail::append(outputs, compare(now, heartbeat.positions));
        return outputs;
    }

    Outputs handle(Instant now, const detail::Snapshot& snapshot) {
        Outputs outputs = statuses_.adopt(snapshot);
        detail::append(outputs, compare(now, snapshot.positions));
        return outputs;
    }

    Outputs handle(Instant now, const detail::Page& page) {
        Outputs outputs{Unsubscribe{replay_.release()}};
        detail::append(outputs, events_.handle(now, page));
        return outputs;
    }

    Outputs compare(Instant now, const detail::Positions& positions) {
        is_publisher_stale_ = positions.is_stale;
        return has_events_ && statuses_.has_joined() ? events_.compare(now, positions) : Outputs{};
    }

    std::string client_;
    std::vector<std::string_view> headers_;
    bool has_events_;
    detail::Slots slots_;
    detail::RetryingRequest snapshot_{slots_};
    detail::RetryingRequest replay_{slots_};
    std::string stream_;
    std::deque<std::string> old_streams_;
    detail::Statuses statuses_;
    detail::EventLog events_;
    std::optional<Instant> stale_at_;  // empty before the first snapshot, and while stale
    bool is_stale_ = false;
    bool is_publisher_stale_ = false;
};

}  // namespace supvisors::event
