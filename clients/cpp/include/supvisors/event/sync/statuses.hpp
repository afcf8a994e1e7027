// Applies statuses and removals to the client's copy of the cluster state, and detects gaps in
// their sequence numbers.

#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster.hpp"
#include "outputs.hpp"
#include "requests.hpp"
#include "retry.hpp"
#include "values.hpp"

namespace supvisors::event::detail {

class Statuses {
public:
    Statuses(const std::vector<std::string_view>& headers, RetryingRequest& request)
        : request_(&request) {
        std::ranges::copy_if(headers, std::back_inserter(names_),
                             [](auto name) { return name != header_of<ProcessEvent>; });
        names_.push_back(removed_name);
    }

    [[nodiscard]] const Cluster& cluster() const noexcept { return cluster_; }
    [[nodiscard]] bool has_joined() const noexcept { return has_joined_; }

    // Switches to a new stream, whose messages are ignored until its snapshot arrives.
    void enter() { last_seqs_.clear(); }

    // Applies a live status, unless it is a duplicate or precedes the snapshot.
    [[nodiscard]] Outputs handle(Instant now, Live live) {
        Outputs outputs;
        if (advance_to(now, live.header, live.meta.seq, outputs)) {
            StatusItem item{std::move(live.body), std::move(live.meta.facts)};
            cluster_.apply(item);
            outputs.emplace_back(change(std::move(item), live.meta.time_ms));
        }
        return outputs;
    }

    [[nodiscard]] Outputs handle(Instant now, Removed removed) {
        Outputs outputs;
        if (advance_to(now, removed_name, removed.meta.seq, outputs) &&
            cluster_.remove(removed.gone)) {
            outputs.emplace_back(std::move(removed.gone));
        }
        return outputs;
    }

    // Reports gaps and requests a snapshot if the publisher's sequence numbers are ahead.
    [[nodiscard]] Outputs compare(Instant now, const Positions& positions) {
        Outputs outputs = catch_up(positions);
        if (!outputs.empty()) {
            request_->schedule(now);
        }
        return outputs;
    }

    // Replaces the cluster state with a snapshot, unless the snapshot is older.
    [[nodiscard]] Outputs adopt(const Snapshot& snapshot) {
        const bool is_old = std::ranges::any_of(last_seqs_, [&](const auto& seq) {
            return snapshot.positions.seq_of(seq.first) < seq.second;
        });
        if (is_old) {
            return {};
        }
        Outputs outputs = catch_up(snapshot.positions);
        for (const std::string_view name : names_) {
            last_seqs_[name] = snapshot.positions.seq_of(name);
        }
        request_->answered();
        Outputs changes = difference(snapshot);
        if (std::exchange(has_joined_, true)) {
            append(outputs, std::move(changes));
        } else {
            outputs.emplace_back(Joined{});
        }
        return outputs;
    }

private:
    static Change change(StatusItem item, std::int64_t time_ms) {
        return {std::move(item.body), std::move(item.facts), std::nullopt, time_ms};
    }

    // Records a sequence number and returns whether it is new. If numbers were skipped, reports a
    // gap and requests a snapshot.
    bool advance_to(Instant now, std::string_view name, std::int64_t seq, Outputs& outputs) {
        const auto held = last_seqs_.find(name);
        if (held == last_seqs_.end() || seq <= held->second) {
            return false;
        }
        append(outputs, advance(name, seq - 1));
        if (!outputs.empty()) {
            request_->schedule(now);
        }
        held->second = seq;
        return true;
    }

    Outputs catch_up(const Positions& positions) {
        Outputs outputs;
        for (const std::string_view name : names_) {
            if (last_seqs_.contains(name)) {
                append(outputs, advance(name, positions.seq_of(name)));
            }
        }
        return outputs;
    }

    Outputs advance(std::string_view name, std::int64_t seq) {
        std::int64_t& held = last_seqs_[name];
        if (seq <= held) {
            return {};
        }
        const std::int64_t first = std::exchange(held, seq) + 1;
        return {Gap{std::string(name), first, seq}};
    }

    Outputs difference(const Snapshot& snapshot) {
        Outputs outputs;
        for (const StatusItem& item : snapshot.statuses) {
            if (cluster_.apply(item)) {
                outputs.emplace_back(change(item, snapshot.positions.time_ms));
            }
        }
        for (HealthStatus& cleared : cluster_.keep_only_health(snapshot.statuses)) {
            outputs.emplace_back(
                Change{std::move(cleared), std::nullopt, std::nullopt, snapshot.positions.time_ms});
        }
        for (AlarmStatus& cleared : cluster_.keep_only_alarms(snapshot.statuses)) {
            outputs.emplace_back(
                Change{std::move(cleared), std::nullopt, std::nullopt, snapshot.positions.time_ms});
        }
        for (Vanished& gone : cluster_.keep_only(snapshot.statuses)) {
            outputs.emplace_back(std::move(gone));
        }
        return outputs;
    }

    RetryingRequest* request_;
    std::vector<std::string_view> names_;            // the sequenced message types
    std::map<std::string_view, std::int64_t> last_seqs_;  // empty before a snapshot
    Cluster cluster_;
    bool has_joined_ = false;
};

}  // namespace supvisors::event::detail
