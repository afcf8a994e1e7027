// Decides which records of another journal precede a client's cursor. The section "Moving to
// another journal" of wire/README.md specifies the rules.

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "outputs.hpp"
#include "values.hpp"
#include "watermarks.hpp"

namespace supvisors::event::detail {

class Move {
public:
    // Compares the index of a journal with the events and the time of a cursor.
    Move(const Boots& boots, const HighWatermarks& high, std::int64_t time_ms)
        : high_(&high), time_ms_(time_ms) {
        for (const auto& [address, runs] : boots) {
            const std::size_t count = count_past(address, runs);
            for (std::size_t i = 0; i < runs.size(); ++i) {
                if (i < count) {
                    past_[address] = std::max(past_[address], runs[i].record);
                } else {
                    later_[address].push_back({address, runs[i].id, runs[i].last});
                }
            }
        }
    }

    [[nodiscard]] std::int64_t time_ms() const noexcept { return time_ms_; }
    [[nodiscard]] bool has_common_boot() const noexcept { return has_common_boot_; }

    // Whether events may be missing that no event number reveals.
    [[nodiscard]] bool is_uncertain() const noexcept { return is_uncertain_; }

    // Whether the publisher has not reached the client's place for some host.
    [[nodiscard]] bool is_behind() const noexcept { return !behind_.empty(); }

    // The last event before the cursor of each host that the client does not know.
    [[nodiscard]] const std::vector<SourceId>& unknown() const noexcept { return unknown_; }

    // Returns whether an event belongs to a run that precedes the cursor.
    [[nodiscard]] bool is_past(const Change& event) {
        const std::string& address = event.id->address;
        if (event.record && *event.record <= past_[address]) {
            return true;
        }
        // The publication time of a fetched event is too late, so use the time on its host.
        if (std::get<ProcessEvent>(event.body).now_s > time_ms_ / ms_per_s) {
            behind_.erase(address);
        }
        return is_past_run(*event.id);
    }

    // Returns whether the publisher is still catching up with runs that the client has left.
    [[nodiscard]] bool is_past_run(const SourceId& source) {
        if (high_->has_run(source.address, source.boot)) {
            behind_.erase(source.address);
        }
        return behind_.contains(source.address);
    }

    // Returns and forgets the last event of each run before that of this event.
    [[nodiscard]] std::vector<SourceId> take_runs_before(const SourceId& source) {
        std::vector<SourceId> passed;
        auto& runs = later_[source.address];
        for (; !runs.empty() && runs.front().boot != source.boot; runs.pop_front()) {
            passed.push_back(std::move(runs.front()));
        }
        return passed;
    }

    // Returns the last event of each run that the replay has not passed.
    [[nodiscard]] std::vector<SourceId> end_replay() {
        std::vector<SourceId> rest;
        for (const auto& host : later_) {
            rest.append_range(host.second);
        }
        past_.clear();
        later_.clear();
        return rest;
    }

private:
    static constexpr std::int64_t ms_per_s = 1'000;

    std::size_t count_past(const std::string& address, const std::vector<Boot>& runs) {
        for (std::size_t i = runs.size(); i > 0; --i) {
            if (high_->has_run(address, runs[i - 1].id)) {
                has_common_boot_ = true;
                return i - 1;
            }
        }
        std::size_t count = 0;
        while (count < runs.size() && runs[count].time_ms <= time_ms_) {
            ++count;
        }
        if (!high_->has_host(address) && count > 0) {
            unknown_.push_back({address, runs[count - 1].id, runs[count - 1].last});
        } else if (high_->has_host(address) && !is_loss(address)) {
            if (count < runs.size()) {
                is_uncertain_ = true;
            } else {
                behind_.insert(address);
            }
        }
        return count;
    }

    const HighWatermarks* high_;
    std::int64_t time_ms_;
    // By host: the last record of the runs before the cursor, and the last event of each other run.
    std::map<std::string, std::int64_t> past_;
    std::map<std::string, std::deque<SourceId>> later_;
    // The hosts whose runs in the journal all precede those that the client knows.
    std::set<std::string> behind_;
    std::vector<SourceId> unknown_;
    bool has_common_boot_ = false;
    bool is_uncertain_ = false;
};

}  // namespace supvisors::event::detail
