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

// A position in the event stream. Treat it as opaque, and use only encode and decode.
struct Cursor {
    std::string journal;
    std::int64_t seq = 0;  // the client has received all journal records up to this number
    Lives high;
    // The last received record, if it is after `seq`. The client still resumes at `seq`, because
    // the agent may not have written the later records to disk yet.
    std::optional<std::int64_t> told = std::nullopt;

    // Returns the cursor as a string that you can store in a file or a database.
    [[nodiscard]] std::string encode() const {
        nlohmann::ordered_json text{{"journal", journal}, {"seq", seq}, {"high", high}};
        if (told) {
            text["told"] = *told;
        }
        return text.dump();
    }

    // Parses a string from encode, or from the Python or Java client. Throws std::invalid_argument
    // for any other string; start without a cursor in that case.
    [[nodiscard]] static Cursor decode(std::string_view text) {
        try {
            return read(detail::read_value(text));
        } catch (const detail::Misfit& misfit) {
            throw std::invalid_argument("not a cursor: " + misfit.detail);
        } catch (const detail::Fault& fault) {
            throw std::invalid_argument("not a cursor: " + fault.detail);
        }
    }

private:
    static Cursor read(const detail::Field& value) {
        Cursor cursor;
        cursor.journal = detail::identity(detail::at(value, "journal"));
        cursor.seq = detail::number(detail::at(value, "seq"));
        const detail::Field& high = detail::at(value, "high");
        if (high.kind != detail::Kind::object) {
            throw detail::Misfit{"high must be an object"};
        }
        for (const auto& [address, lives] : detail::members(high)) {
            cursor.high.emplace(address, read_lives(*lives));
        }
        cursor.told = detail::optional_at(value, "told", detail::number);
        return cursor;
    }

    static Lives::mapped_type read_lives(const detail::Field& value) {
        if (value.kind != detail::Kind::list) {
            throw detail::Misfit{"high must map each host to a list"};
        }
        Lives::mapped_type lives;
        for (const detail::Field& life : value.items) {
            if (!detail::is_list_of(life, 2)) {
                throw detail::Misfit{"expected [boot, number] in high"};
            }
            lives.emplace_back(detail::text(life.items[0]), detail::number(life.items[1]));
        }
        return lives;
    }
};

namespace detail {

// Identities of boots have no order, so several are kept for each address: the event that a
// restarted agent tells again may be of the life before this one.
class HighWatermarks {
public:
    HighWatermarks() = default;
    explicit HighWatermarks(Lives lives) : lives_(std::move(lives)) {}

    // The first and the last number that lack before an event of its life. Of an address of which
    // nothing is known nothing lacks: who has just come does not miss what was before.
    [[nodiscard]] std::optional<std::pair<std::int64_t, std::int64_t>> missing(
        const SourceId& source) const {
        const auto lives = lives_.find(source.address);
        if (lives == lives_.end()) {
            return std::nullopt;
        }
        std::int64_t last = 0;
        for (const auto& [boot, number] : lives->second) {
            last = boot == source.boot ? number : last;
        }
        return last + 1 < source.seq ? std::make_optional(std::pair(last + 1, source.seq - 1))
                                     : std::nullopt;
    }

    // Takes an event, and all before it; tells whether it is new.
    bool take(const SourceId& source) {
        auto& lives = lives_[source.address];
        const auto known = std::find_if(lives.begin(), lives.end(), [&](const auto& life) {
            return life.first == source.boot;
        });
        if (known != lives.end()) {
            const bool is_new = source.seq > known->second;
            known->second = std::max(known->second, source.seq);
            return is_new;
        }
        if (lives.size() >= lives_max) {
            lives.resize(lives_max - 1);
        }
        lives.emplace(lives.begin(), source.boot, source.seq);
        return true;
    }

    [[nodiscard]] const Lives& lives() const noexcept { return lives_; }

private:
    // An event of an earlier life comes late only while agents restart, and then the life before
    // the last is the oldest that can.
    static constexpr std::size_t lives_max = 4;

    Lives lives_;
};

// How far a client is in a journal, if it is in one.
class JournalPosition {
public:
    // Where the cursor is; without one, nowhere.
    explicit JournalPosition(const std::optional<Cursor>& cursor) {
        if (cursor) {
            position_ = Position{cursor->journal, cursor->seq};
            told_ = std::max(cursor->seq, cursor->told.value_or(0));
        }
    }

    // Journal, and number of the record after which to go on.
    [[nodiscard]] const std::optional<Position>& position() const noexcept { return position_; }

    // Up to where it has everything, what is not safe on disk yet included; 0 in no journal.
    [[nodiscard]] std::int64_t told() const noexcept { return told_; }

    // Moves the position. What was told stays ahead of it only if that is on in one journal: the
    // numbers of another one, and of one that lost its end, mean other records.
    void move(std::optional<Position> position) {
        const bool is_on = position_ && position && position_->journal == position->journal &&
                           position_->seq <= position->seq;
        const std::int64_t reached = position ? position->seq : 0;
        told_ = is_on ? std::max(told_, reached) : reached;
        position_ = std::move(position);
    }

    // The client has this record, and all before it.
    void tell(std::optional<std::int64_t> record) {
        if (position_ && record) {
            told_ = std::max(told_, *record);
        }
    }

    // The cursor of who has come so far; none in no journal.
    [[nodiscard]] std::optional<Cursor> cursor(const HighWatermarks& high) const {
        if (!position_) {
            return std::nullopt;
        }
        return Cursor{position_->journal, position_->seq, high.lives(),
                      told_ > position_->seq ? std::make_optional(told_) : std::nullopt};
    }

private:
    std::optional<Position> position_;
    std::int64_t told_ = 0;
};

}  // namespace detail

}  // namespace supvisors::event
