// The structs for the messages of dialect 2.

#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "../model.hpp"
#include "outputs.hpp"

namespace supvisors::event::detail {

// The protocol version of dialect 2 metadata.
inline constexpr std::int64_t sync_version = 2;
inline constexpr std::size_t page_records_max = 1'000;

struct Meta {
    std::string stream;
    std::int64_t seq = 0;
    std::int64_t time_ms = 0;
    std::optional<SourceId> id;
    std::optional<Facts> facts;
    std::optional<std::int64_t> record;  // of an event: its number in the publisher's journal
};

// A journal ID and a record number in that journal.
struct Position {
    std::string journal;
    std::int64_t seq = 0;
};

// For each host: the ID of its supervisord's run, and the number of the last event that was
// published or is lost for good.
using Sources = std::map<std::string, std::pair<std::string, std::int64_t>, std::less<>>;

struct Positions {
    std::string stream;
    std::int64_t time_ms = 0;
    std::map<std::string, std::int64_t, std::less<>> seqs;
    std::optional<Position> journal;
    Sources sources;
    std::string cluster;    // empty if the publisher does not know it
    bool is_stale = false;  // the publisher is a member that receives no updates

    // `health` and `alarm` are listed only after their first message.
    [[nodiscard]] std::int64_t seq_of(std::string_view name) const {
        const auto found = seqs.find(name);
        return found == seqs.end() ? 0 : found->second;
    }
};

// A run of a supervisord in a journal's index: its last event, and its last record.
struct Boot {
    std::string id;
    std::int64_t last = 0;
    std::int64_t time_ms = 0;
    std::int64_t record = 0;
};

// For each host, the runs of its supervisord, oldest first.
using Boots = std::map<std::string, std::vector<Boot>>;

struct PageMeta {
    std::string stream;
    std::int64_t time_ms = 0;
    std::optional<Position> journal;
    std::optional<std::int64_t> next;
    std::optional<std::int64_t> live_from;
    std::optional<std::int64_t> gone;
    Sources sources;
    std::optional<Boots> boots;
};

struct Live {
    std::string_view header;
    Meta meta;
    Event body;
};

struct Removed {
    Meta meta;
    Vanished gone;
};

struct Heartbeat {
    Positions positions;
};

struct StatusItem {
    Event body;
    std::optional<Facts> facts;
};

struct Snapshot {
    std::string topic;
    Positions positions;
    std::vector<StatusItem> statuses;
};

struct Record {
    std::int64_t seq = 0;
    std::int64_t time_ms = 0;
    SourceId id;
    std::optional<Facts> facts;
    ProcessEvent body;
};

struct Page {
    std::string topic;
    PageMeta meta;
    std::vector<Record> records;
};

using Message = std::variant<Live, Removed, Heartbeat, Snapshot, Page>;

}  // namespace supvisors::event::detail
