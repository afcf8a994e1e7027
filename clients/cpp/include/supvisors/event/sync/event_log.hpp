// Merges live process events with those replayed from the agent's journal.
//
// Each event is delivered once, based on its source ID. Live events are buffered during a replay to
// preserve the order of publication. Events are numbered consecutively within one run of a
// supervisord, so skipped numbers are reported as Missed.

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "../model.hpp"
#include "move.hpp"
#include "outputs.hpp"
#include "requests.hpp"
#include "retry.hpp"
#include "values.hpp"
#include "watermarks.hpp"

namespace supvisors::event::detail {

class EventLog {
public:
    // Starts at the cursor or the time if one is given, and otherwise at the next live event.
    EventLog(RetryingRequest& request, const std::optional<Cursor>& cursor,
             std::optional<std::int64_t> since_ms)
        : request_(&request),
          since_ms_(since_ms),
          watermarks_(cursor ? cursor->high : Lives{}),
          journal_position_(cursor) {}

    // The journal position up to which all events were delivered.
    [[nodiscard]] JournalPosition journal_position() const {
        return move_ ? journal_position_.during_move(move_->time_ms()) : journal_position_;
    }
    [[nodiscard]] bool is_replaying() const noexcept { return is_replaying_; }
    [[nodiscard]] std::optional<Cursor> cursor() const {
        return journal_position().cursor(watermarks_);
    }

    // Returns the event IDs that became known since the last call without being delivered.
    [[nodiscard]] std::vector<SourceId> take_noted() { return std::exchange(skipped_, {}); }

    // Returns the journal ID and the starting point for the next replay request.
    [[nodiscard]] std::pair<std::string, std::string> wanted() const {
        if (const auto& position = journal_position_.position()) {
            return {position->journal, std::to_string(position->seq)};
        }
        return {std::string(any_journal), "t" + std::to_string(since_ms_.value_or(0))};
    }

    // Switches to a new stream. Numbering restarts, and the end of the old stream may be lost.
    [[nodiscard]] Outputs enter(Instant now) {
        if (!last_seq_) {
            return {};
        }
        waiting_.clear();
        const std::int64_t lost_from = *last_seq_ + 1;
        last_seq_ = 0;
        if (is_replaying_) {
            return {};
        }
        if (!journal_position_.position()) {
            return {gap(lost_from, 0)};
        }
        replay(now);
        return {};
    }

    // Delivers a live event, or buffers it until earlier events have been replayed.
    [[nodiscard]] Outputs handle(Instant now, Live&& live) {
        const std::int64_t seq = live.meta.seq;
        if (!last_seq_ || seq <= *last_seq_) {
            return {};
        }
        if (!is_replaying_ && waiting_.empty() && seq == *last_seq_ + 1) {
            return emit_live(std::move(live));  // the usual case: no buffering is needed
        }
        if (waiting_.size() < waiting_max) {
            waiting_.insert_or_assign(seq, std::move(live));
        }
        return is_replaying_ ? Outputs{} : drain(now);
    }

    // Compares the publisher's position with ours, to detect lost events or advance the cursor.
    [[nodiscard]] Outputs compare(Instant now, const Positions& positions) {
        const std::int64_t seq = positions.seq_of(header_of<ProcessEvent>);
        if (!last_seq_) {
            return begin(now, positions, seq);
        }
        if (is_replaying_) {
            return {};
        }
        journal_position_.set_cluster(positions.cluster);
        end_move();
        Outputs outputs;
        if (seq > *last_seq_) {
            outputs = recover(now, seq);
        } else if (seq == *last_seq_) {
            move_to(positions);
        }
        if (seq == *last_seq_) {
            append(outputs, reach(positions.sources));
        }
        return outputs;
    }

    // Handles one page of the current replay.
    [[nodiscard]] Outputs handle(Instant now, const Page& page) {
        if (page.meta.gone) {
            return resync(now, page.meta, *page.meta.gone);
        }
        const Position& journal = *page.meta.journal;  // always set on a page of records
        Outputs outputs;
        for (const Record& record : page.records) {
            append(outputs, read(journal.journal, record));
        }
        if (page.meta.next) {
            settle({journal.journal, *page.meta.next}, 0);
            request_->request_next(now);
            return outputs;
        }
        if (!journal_position_.position()) {
            settle(journal, page.meta.time_ms);
        }
        last_seq_ = std::max(*last_seq_, *page.meta.live_from - 1);
        if (move_) {
            skip_to(move_->end_replay(), outputs);
        }
        append(outputs, reach(page.meta.sources));
        append(outputs, end_replay(now));
        return outputs;
    }

private:
    // The most live events buffered during a replay. Further ones are requested again later.
    static constexpr std::size_t waiting_max = 100'000;

    static Gap gap(std::int64_t first, std::int64_t last) {
        return {std::string(header_of<ProcessEvent>), first, last};
    }

    Outputs begin(Instant now, const Positions& positions, std::int64_t seq) {
        last_seq_ = seq;
        const std::string& own = journal_position_.cluster();
        if (own.empty() || own == positions.cluster) {
            journal_position_.set_cluster(positions.cluster);
        } else {
            other_cluster_ = positions.cluster;
        }
        Outputs outputs;
        if (!journal_position_.position() && !since_ms_) {
            move_to(positions);
        } else if (positions.journal) {
            replay(now);
            return {};
        } else if (!other_cluster_.empty() && !has_common_boot(positions.sources)) {
            return reject_cursor();
        } else {
            outputs = abandon_journal();
        }
        append(outputs, reach(positions.sources));
        return outputs;
    }

    [[nodiscard]] bool has_common_boot(const Sources& sources) const {
        return std::ranges::any_of(sources, [&](const auto& source) {
            return watermarks_.has_run(source.first, source.second.first);
        });
    }

    // Reports a cursor from another cluster, and delivers no events from now on.
    Outputs reject_cursor() {
        is_replaying_ = true;
        request_->answered();
        return {ForeignCursor{}};
    }

    // Adopts the publisher's journal position, after all events up to it were delivered.
    void move_to(const Positions& positions) {
        if (positions.journal) {
            settle(*positions.journal, positions.time_ms);
        } else {
            journal_position_.move(std::nullopt);
        }
    }

    // Records that all events up to this journal position were delivered.
    void settle(const Position& position, std::int64_t time_ms) {
        const auto& before = journal_position_.position();
        if (!before || before->journal != position.journal || before->seq < position.seq) {
            journal_position_.move(position, time_ms);
        }
    }

    void replay(Instant now) {
        is_replaying_ = true;
        request_->schedule(now);
    }

    Outputs read(const std::string& journal, const Record& record) {
        Outputs outputs;
        if (const auto& position = journal_position_.position()) {
            if (record.seq <= position->seq) {
                return {};
            }
            if (record.seq > journal_position_.delivered() + 1 && !move_) {
                outputs.emplace_back(gap(journal_position_.delivered() + 1, record.seq - 1));
            }
        }
        journal_position_.move(Position{journal, record.seq}, record.time_ms);
        append(outputs, emit({record.body, record.facts, record.id, record.time_ms, record.seq}));
        return outputs;
    }

    // Reports a gap for records that the journal no longer has, and resumes after them.
    Outputs resync(Instant now, const PageMeta& meta, std::int64_t first_held) {
        if (!meta.journal) {
            Outputs outputs = abandon_journal();
            append(outputs, end_replay(now));
            return outputs;
        }
        Outputs outputs;
        const auto& position = journal_position_.position();
        const std::int64_t lost_from = journal_position_.delivered() + 1;
        if (position && meta.boots) {
            const std::int64_t time_ms = move_ ? move_->time_ms() : journal_position_.time_ms();
            Move found(*meta.boots, watermarks_, time_ms);
            if (!other_cluster_.empty() && !found.has_common_boot()) {
                return reject_cursor();
            }
            begin_move(std::move(found), outputs);
        } else if (position && position->journal != meta.journal->journal) {
            move_.reset();  // the publisher is too old to send an index
            outputs.emplace_back(gap(lost_from, 0));
        } else if (position && first_held > lost_from && !move_) {
            outputs.emplace_back(gap(lost_from, first_held - 1));
        }
        journal_position_.move(
            Position{meta.journal->journal, std::max<std::int64_t>(0, first_held - 1)});
        request_->request_next(now);
        return outputs;
    }

    // Continues in another journal, and reports a gap at once if its size cannot be known.
    void begin_move(Move found, Outputs& outputs) {
        journal_position_.set_cluster(std::exchange(other_cluster_, {}));
        move_ = std::move(found);
        move_gap_from_ = journal_position_.delivered() + 1;
        if (move_->is_uncertain()) {
            report_move_gap(outputs);
        }
        skip_to(move_->unknown(), outputs);
    }

    void report_move_gap(Outputs& outputs) {
        if (move_gap_from_ > 0) {
            outputs.emplace_back(gap(std::exchange(move_gap_from_, 0), 0));
        }
    }

    // Uses the new journal in the cursor, once its later records are all new to the client.
    void end_move() {
        if (move_ && !move_->is_behind()) {
            move_.reset();
        }
    }

    // Reports a gap and clears the position, because the agent has no journal.
    Outputs abandon_journal() {
        const std::int64_t lost_from = journal_position_.delivered() + 1;
        journal_position_.move(std::nullopt);
        since_ms_.reset();
        move_.reset();
        return {gap(lost_from, 0)};
    }

    Outputs end_replay(Instant now) {
        is_replaying_ = false;
        other_cluster_.clear();
        move_gap_from_ = 0;
        end_move();
        request_->answered();
        return drain(now);
    }

    // Delivers the buffered events in order, until a gap starts a replay.
    Outputs drain(Instant now) {
        Outputs outputs;
        while (!waiting_.empty()) {
            const std::int64_t seq = waiting_.begin()->first;
            if (seq > *last_seq_ + 1) {
                append(outputs, recover(now, seq - 1));
                if (is_replaying_) {
                    break;
                }
            }
            Live live = std::move(waiting_.extract(waiting_.begin()).mapped());
            if (seq > *last_seq_) {
                append(outputs, emit_live(std::move(live)));
            }
        }
        return outputs;
    }

    Outputs emit_live(Live&& live) {
        last_seq_ = live.meta.seq;
        return emit({std::move(live.body), std::move(live.meta.facts), std::move(live.meta.id),
                     live.meta.time_ms, live.meta.record});
    }

    Outputs emit(Change&& change) {
        Outputs outputs;
        journal_position_.advance(change.record);
        if (move_) {
            if (move_->is_past(change)) {
                return {};
            }
            skip_to(move_->take_runs_before(*change.id), outputs);
        }
        miss_before(*change.id, outputs);
        if (!watermarks_.add(*change.id)) {
            return outputs;
        }
        const auto& body = std::get<ProcessEvent>(change.body);
        if (!is_loss(change.id->address)) {
            outputs.emplace_back(std::move(change));
        } else if (body.state == ProcessState::fatal) {
            outputs.emplace_back(
                Lost{body, change.facts, *change.id, change.time_ms, change.record});
        } else {
            outputs.emplace_back(
                Survived{body, change.facts, *change.id, change.time_ms, change.record});
        }
        return outputs;
    }

    // Reports undelivered events up to these IDs as missed. Call it only after all published events
    // were delivered.
    Outputs reach(const Sources& sources) {
        Outputs outputs;
        for (const auto& [address, run] : sources) {
            const SourceId last{address, run.first, run.second};
            if (!move_ || !move_->is_past_run(last)) {
                skip_to({last}, outputs);
            }
        }
        return outputs;
    }

    // Marks the events up to these IDs as seen, and reports those that were not delivered.
    void skip_to(const std::vector<SourceId>& sources, Outputs& outputs) {
        for (const SourceId& last : sources) {
            const bool is_missed = miss_before({last.address, last.boot, last.seq + 1}, outputs);
            if (watermarks_.add(last) && !is_missed) {
                skipped_.push_back(last);
            }
        }
    }

    bool miss_before(const SourceId& source, Outputs& outputs) {
        const auto numbers = watermarks_.missing(source);
        if (numbers) {
            report_move_gap(outputs);
            outputs.emplace_back(
                Missed{source.address, source.boot, numbers->first, numbers->second});
        }
        return numbers.has_value();
    }

    // Requests a replay of the events up to `last`, or reports a gap if there is no journal.
    Outputs recover(Instant now, std::int64_t last) {
        if (journal_position_.position()) {
            replay(now);
            return {};
        }
        const std::int64_t first = *last_seq_ + 1;
        last_seq_ = last;
        return {gap(first, last)};
    }

    RetryingRequest* request_;
    std::optional<std::int64_t> since_ms_;
    HighWatermarks watermarks_;
    JournalPosition journal_position_;
    std::optional<std::int64_t> last_seq_;  // sequence number of the last delivered event
    bool is_replaying_ = false;
    std::map<std::int64_t, Live> waiting_;
    std::vector<SourceId> skipped_;
    std::string other_cluster_;  // the publisher's, while it differs from that of the cursor
    std::optional<Move> move_;
    std::int64_t move_gap_from_ = 0;  // the start of the gap to report before a Missed, or 0
};

}  // namespace supvisors::event::detail
