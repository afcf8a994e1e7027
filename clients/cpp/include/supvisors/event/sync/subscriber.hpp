// The synchronised client (dialect 2), which delivers the cluster state and then every change.

#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>
#include <zmq.hpp>

#include "../connection.hpp"
#include "../errors.hpp"
#include "synchroniser.hpp"

namespace supvisors::event {

// Keeps a copy of the cluster state and reports every change in order. It connects on construction.
// Use it from one thread at a time. It starts no threads apart from those of the ZeroMQ context.
//
// Call receive often, because the queue is bounded. If it overflows, the client fetches the state
// again and reports the messages that it cannot recover as a Gap.
//
// Throws std::invalid_argument for invalid Options or an invalid Wish, and zmq::error_t for a
// ZeroMQ error.
class SyncSubscriber {
public:
    using RefusedHandler = std::function<void(const WireError&)>;

    explicit SyncSubscriber(const Options& options, Wish wish = {})
        : connection_(options, zmq::socket_type::xsub),
          machine_(std::make_unique<Synchroniser>(named(wish))),
          watermarks_(wish.cursor ? wish.cursor->high : Lives{}),
          journal_position_(machine_->journal_position()),
          previous_position_(journal_position_) {
        perform(machine_->start(now()));
    }

    // Returns the next notification. The first is Joined, after which `cluster` is complete.
    // Returns std::nullopt after `timeout`, or when a signal interrupts the wait. A timeout of 0
    // does not wait, and a negative one waits indefinitely. Throws CursorError if the cursor of the
    // Wish belongs to another cluster.
    [[nodiscard]] std::optional<StreamItem> receive(std::chrono::milliseconds timeout) {
        const auto deadline = detail::deadline_after(timeout);
        while (waiting_.empty()) {
            if (is_cursor_foreign_) {
                throw CursorError("the saved position belongs to another cluster");
            }
            settle();
            if (!poll_once(deadline)) {
                return std::nullopt;
            }
        }
        commit();
        StreamItem next = std::move(waiting_.front());
        waiting_.pop_front();
        if (const auto* change = std::get_if<Change>(&next); change != nullptr && change->id) {
            taken_.push_back(*change->id);
            journal_position_.advance(change->record);
        } else if (const auto* lost = std::get_if<Lost>(&next)) {
            taken_.push_back(lost->id);
            journal_position_.advance(lost->record);
        } else if (const auto* survived = std::get_if<Survived>(&next)) {
            taken_.push_back(survived->id);
            journal_position_.advance(survived->record);
        } else if (const auto* missed = std::get_if<Missed>(&next)) {
            taken_.push_back({missed->address, missed->boot, missed->last});
        }
        if (waiting_.empty()) {
            settle();
        }
        return next;
    }

    // The current state. It may include changes that receive has not returned yet.
    [[nodiscard]] const Cluster& cluster() const noexcept { return machine_->cluster(); }

    // The position after the last event that receive returned; save it to resume later. Empty
    // before Joined, and if the agent has no journal.
    [[nodiscard]] std::optional<Cursor> cursor() const {
        detail::HighWatermarks high = watermarks_;
        for (const SourceId& source : taken_) {
            high.add(source);
        }
        return journal_position_.cursor(high);
    }

    // The position before the item that receive returned last. Save it if handling that item fails.
    [[nodiscard]] std::optional<Cursor> previous_cursor() const {
        return previous_position_.cursor(watermarks_);
    }

    // Whether `cluster` may be out of date, for example because the agent does not respond.
    [[nodiscard]] bool is_stale() const noexcept { return machine_->is_stale(); }

    // Sets a handler for dropped messages. It is called in the receiving thread.
    void on_refused(RefusedHandler handler) { handler_ = std::move(handler); }
    [[nodiscard]] std::uint64_t refused() const noexcept { return refused_; }

    // Returns the socket, so that you can poll it together with others (see Subscriber::handle).
    // Also call receive(0ms) at least once a second, because it retries unanswered requests.
    [[nodiscard]] zmq::socket_ref handle() noexcept { return connection_.handle(); }

private:
    using Clock = detail::Connection::Clock;

    static Instant now() { return Clock::now().time_since_epoch(); }

    // Generates a random client name if the Wish has none.
    static const Wish& named(Wish& wish) {
        constexpr std::string_view letters = "abcdefghijklmnopqrstuvwxyz0123456789";
        constexpr std::size_t length = 16;
        if (wish.client.empty()) {
            std::random_device random;
            std::uniform_int_distribution<std::size_t> letter(0, letters.size() - 1);
            std::generate_n(std::back_inserter(wish.client), length,
                            [&] { return letters[letter(random)]; });
        }
        return wish;
    }

    // Catches up with the state machine's cursor, once all of its outputs have been returned.
    void settle() {
        journal_position_ = machine_->journal_position();
        for (const SourceId& source : machine_->take_noted()) {
            taken_.push_back(source);
        }
    }

    // Makes the current cursor the previous one.
    void commit() {
        for (const SourceId& source : taken_) {
            watermarks_.add(source);
        }
        taken_.clear();
        previous_position_ = journal_position_;
    }

    // Handles one message, or retries the requests that are due. Returns false at the deadline or
    // after a signal.
    bool poll_once(std::optional<Clock::time_point> deadline) {
        const std::optional<Instant> due = machine_->wake_at();
        auto until = deadline;
        if (due) {
            const Clock::time_point wake{std::chrono::ceil<Clock::duration>(*due)};
            until = deadline ? std::min(*deadline, wake) : wake;
        }
        const auto frames = connection_.receive(until);
        if (!frames) {
            perform(machine_->wake(now()));
            if (!waiting_.empty()) {
                return true;
            }
            const bool is_early = until != deadline && Clock::now() >= *until;
            return is_early && (!deadline || Clock::now() < *deadline);
        }
        try {
            perform(machine_->receive(now(), *frames));
        } catch (const WireError& error) {
            ++refused_;
            if (handler_) {
                handler_(error);
            }
        }
        return true;
    }

    void perform(Outputs outputs) {
        for (Output& output : outputs) {
            std::visit(overloaded{
                           [&](Subscribe& wanted) { connection_.subscribe(wanted.topic); },
                           [&](Unsubscribe& done) { connection_.unsubscribe(done.topic); },
                           [&](ForeignCursor&) { is_cursor_foreign_ = true; },
                           [&](auto& item) { waiting_.emplace_back(std::move(item)); },
                       },
                       output);
        }
    }

    detail::Connection connection_;
    std::unique_ptr<Synchroniser> machine_;
    detail::HighWatermarks watermarks_;  // covers the items before the one that was returned last
    std::vector<SourceId> taken_;        // the IDs that have followed
    detail::JournalPosition journal_position_;  // covers only what receive has returned
    detail::JournalPosition previous_position_;
    bool is_cursor_foreign_ = false;
    std::deque<StreamItem> waiting_;
    RefusedHandler handler_;
    std::uint64_t refused_ = 0;
};

}  // namespace supvisors::event
