// Retries requests with exponential back-off. The caller passes in the time.
//
// A request has at most one subscribed topic at a time, and two first attempts are at least
// retry_first apart. The requests of one client use its eight slots in rotation.

#pragma once

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "requests.hpp"

namespace supvisors::event {

// A monotonic time in seconds, with an arbitrary origin.
using Instant = std::chrono::duration<double>;

namespace detail {

class Slots {
public:
    int next() noexcept {
        last_ = (last_ + 1) % slot_count;
        return last_;
    }

private:
    int last_ = -1;
};

class RetryingRequest {
public:
    explicit RetryingRequest(Slots& slots) noexcept : slots_(&slots) {}

    // Schedules the request as early as the rate limit allows, unless it is already pending.
    void schedule(Instant now) {
        if (!due_) {
            wait_ = retry_first;
            due_ = sent_ ? std::max(now, *sent_ + retry_first) : now;
        }
    }

    // Waits for a response that should arrive anyway, and sends the request if it does not.
    void expect(Instant now) {
        if (!due_) {
            wait_ = retry_first;
            due_ = now + retry_first;
        }
    }

    // Starts an attempt. Returns the old topic to unsubscribe from, if any; topic() is the new one.
    template <class TopicOfSlot>
    [[nodiscard]] std::string send(Instant now, TopicOfSlot&& topic_of_slot) {
        sent_ = now;
        due_ = now + wait_;
        wait_ = std::min(2 * wait_, retry_last);
        return std::exchange(topic_, topic_of_slot(slots_->next()));
    }

    // Clears the topic after a response, and returns it so that the caller can unsubscribe.
    [[nodiscard]] std::string release() { return std::exchange(topic_, {}); }

    // Marks the request as complete, which stops the retries.
    void answered() noexcept { due_.reset(); }

    // Schedules a follow-up request immediately.
    void request_next(Instant now) {
        wait_ = retry_first;
        due_ = now;
    }

    // Returns the subscribed topic, or an empty string if there is none.
    [[nodiscard]] const std::string& topic() const noexcept { return topic_; }
    // Returns the time of the next attempt, or std::nullopt if no request is pending.
    [[nodiscard]] std::optional<Instant> due() const noexcept { return due_; }
    [[nodiscard]] bool is_due(Instant now) const noexcept { return due_ && *due_ <= now; }

private:
    // The first and the longest response timeout. It doubles after each attempt.
    static constexpr Instant retry_first{1};
    static constexpr Instant retry_last{16};

    Slots* slots_;
    Instant wait_ = retry_first;
    std::optional<Instant> sent_;
    std::optional<Instant> due_;
    std::string topic_;
};

}  // namespace detail

}  // namespace supvisors::event
