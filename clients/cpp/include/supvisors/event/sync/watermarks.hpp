// Tracks which process events a client has received, so that it can resume from a Cursor.
//
// Within one run of a supervisord, an event is new only if its number is higher than all earlier
// ones.

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "dialect2_decode.hpp"
#include "outputs.hpp"
#include "values.hpp"

namespace supvisors::event {

// For each host, the ID and the highest event number of each run of its supervisord, newest first.
using Lives = std::map<std::string, std::vector<std::pair<std::string, std::int64_t>>>;

// A saved position in the event stream is damaged, or belongs to another cluster.
class CursorError : public std::invalid_argument {
public:
    explicit CursorError(const std::string& problem)
        : std::invalid_argument("invalid cursor: " + problem + ". Hint: start without a cursor") {}
};

// A position in the event stream. Treat it as opaque, and use only encode and decode.
struct Cursor {
    std::string journal;
    std::int64_t seq = 0;  // the client has received all journal records up to this number
    Lives high;
    // The last received record, if it is after `seq`. The client still resumes at `seq`, because
    // the agent may not have written the later records to disk yet.
    std::optional<std::int64_t> told = std::nullopt;
    std::int64_t time_ms = 0;  // the publisher's time at record `seq`, or 0 if it is unknown
    std::string cluster{};     // the ID of the cluster, or empty if it is unknown

    // Returns the cursor as a string that you can store in a file or a database.
    [[nodiscard]] std::string encode() const {
        nlohmann::ordered_json text{{"journal", journal}, {"seq", seq}, {"high", high}};
        if (told) {
            text["told"] = *told;
        }
        if (time_ms > 0) {
            text["t"] = time_ms;
        }
        if (!cluster.empty()) {
            text["cluster"] = cluster;
        }
        return text.dump();
    }

    // Parses a string from encode, or from the Python or Java client. Throws CursorError
    // for any other string; start without a cursor in that case.
    [[nodiscard]] static Cursor decode(std::string_view text) {
        try {
            return read(detail::read_value(text));
        } catch (const detail::SchemaError& mismatch) {
            throw CursorError("the saved position is damaged (" + mismatch.detail + ")");
        } catch (const detail::JsonError& fault) {
            throw CursorError("the saved position is damaged (" + fault.detail + ")");
        }
    }

private:
    static Cursor read(const detail::Field& value) {
        Cursor cursor;
        cursor.journal = detail::identity(detail::at(value, "journal"));
        cursor.seq = detail::number(detail::at(value, "seq"));
        const detail::Field& high = detail::at(value, "high");
        if (high.kind != detail::Kind::object) {
            throw detail::SchemaError{"high must be an object"};
        }
        for (const auto& [address, runs] : detail::members(high)) {
            cursor.high.emplace(address, read_runs(*runs));
        }
        cursor.told = detail::optional_at(value, "told", detail::number);
        cursor.time_ms = detail::optional_at(value, "t", detail::number).value_or(0);
        cursor.cluster = detail::text_or_empty(value, "cluster");
        return cursor;
    }

    static Lives::mapped_type read_runs(const detail::Field& value) {
        if (value.kind != detail::Kind::list) {
            throw detail::SchemaError{"high must map each host to a list"};
        }
        Lives::mapped_type runs;
        for (const detail::Field& run : value.items) {
            if (!detail::is_list_of(run, 2)) {
                throw detail::SchemaError{"expected [boot, number] in high"};
            }
            runs.emplace_back(detail::text(run.items[0]), detail::number(run.items[1]));
        }
        return runs;
    }
};

namespace detail {

// The highest event number received from each run of each supervisord. Run IDs are unordered, so
// several are kept per host: a restarted agent may resend events of the previous run.
class HighWatermarks {
public:
    HighWatermarks() = default;
    explicit HighWatermarks(Lives runs) : runs_(std::move(runs)) {}

    // Returns the range of events missing before this one in its run. Nothing is missing for an
    // unknown host, because a new client does not expect earlier events. Records of lost processes
    // are never missing, because a host that was down does not fetch them.
    [[nodiscard]] std::optional<std::pair<std::int64_t, std::int64_t>> missing(
        const SourceId& source) const {
        const auto runs = runs_.find(source.address);
        if (runs == runs_.end() || is_loss(source.address)) {
            return std::nullopt;
        }
        std::int64_t last = 0;
        for (const auto& [boot, number] : runs->second) {
            last = boot == source.boot ? number : last;
        }
        return last + 1 < source.seq ? std::make_optional(std::pair(last + 1, source.seq - 1))
                                     : std::nullopt;
    }

    [[nodiscard]] bool has_host(const std::string& address) const {
        const auto runs = runs_.find(address);
        return runs != runs_.end() && !runs->second.empty();
    }

    [[nodiscard]] bool has_run(const std::string& address, const std::string& boot) const {
        const auto runs = runs_.find(address);
        return runs != runs_.end() &&
               std::ranges::contains(runs->second, boot, &Run::first);
    }

    // Marks an event and all earlier ones as received, and returns whether the event is new.
    bool add(const SourceId& source) {
        auto& runs = runs_[source.address];
        const auto known = std::ranges::find(runs, source.boot, &Run::first);
        if (known != runs.end()) {
            const bool is_new = source.seq > known->second;
            known->second = std::max(known->second, source.seq);
            return is_new;
        }
        if (runs.size() >= runs_max) {
            runs.resize(runs_max - 1);
        }
        runs.emplace(runs.begin(), source.boot, source.seq);
        return true;
    }

    [[nodiscard]] const Lives& runs() const noexcept { return runs_; }

private:
    using Run = Lives::mapped_type::value_type;

    // The number of runs kept per host. Events of an earlier run arrive late only while agents
    // restart, and then only from the most recent runs.
    static constexpr std::size_t runs_max = 4;

    Lives runs_;
};

// A client's position in the agent's journal, if it has one.
class JournalPosition {
public:
    // Starts at the cursor, or without a position if there is no cursor.
    explicit JournalPosition(const std::optional<Cursor>& cursor) {
        if (cursor) {
            position_ = Position{cursor->journal, cursor->seq};
            delivered_ = std::max(cursor->seq, cursor->told.value_or(0));
            time_ms_ = cursor->time_ms;
            cluster_ = cursor->cluster;
        }
    }

    // Returns the position to save during a move that began at this time. It matches no journal.
    [[nodiscard]] JournalPosition during_move(std::int64_t time_ms) const {
        return JournalPosition(Cursor{std::string(moving), 0, {}, std::nullopt, time_ms, cluster_});
    }

    // The publisher's time at the position, or 0 if it is unknown.
    [[nodiscard]] std::int64_t time_ms() const noexcept { return time_ms_; }

    [[nodiscard]] const std::string& cluster() const noexcept { return cluster_; }

    // Sets the ID of the cluster, unless it is empty.
    void set_cluster(const std::string& cluster) { cluster_ = cluster.empty() ? cluster_ : cluster; }

    // The journal ID, and the number of the record after which to resume.
    [[nodiscard]] const std::optional<Position>& position() const noexcept { return position_; }

    // The last delivered record, which may not be on the agent's disk yet; 0 without a position.
    [[nodiscard]] std::int64_t delivered() const noexcept { return delivered_; }

    // Sets or clears the position. The last delivered record is kept only if the position moves
    // forward in the same journal. In a different or truncated journal, its number means another
    // record. `time_ms` is the publisher's time at the position, if it is known.
    void move(std::optional<Position> position, std::int64_t time_ms = 0) {
        time_ms_ = time_ms > 0 ? time_ms : time_ms_;
        const bool is_on = position_ && position && position_->journal == position->journal &&
                           position_->seq <= position->seq;
        const std::int64_t reached = position ? position->seq : 0;
        delivered_ = is_on ? std::max(delivered_, reached) : reached;
        position_ = std::move(position);
    }

    // Marks this record and all earlier ones as delivered.
    void advance(std::optional<std::int64_t> record) {
        if (position_ && record && position_->journal != moving) {
            delivered_ = std::max(delivered_, *record);
        }
    }

    // Returns the cursor for this position, or std::nullopt without a position.
    [[nodiscard]] std::optional<Cursor> cursor(const HighWatermarks& high) const {
        if (!position_) {
            return std::nullopt;
        }
        return Cursor{position_->journal, position_->seq, high.runs(),
                      delivered_ > position_->seq ? std::make_optional(delivered_) : std::nullopt,
                      time_ms_, cluster_};
    }

private:
    static constexpr std::string_view moving = "moving";

    std::optional<Position> position_;
    std::int64_t delivered_ = 0;
    std::int64_t time_ms_ = 0;
    std::string cluster_;
};

}  // namespace detail

}  // namespace supvisors::event
