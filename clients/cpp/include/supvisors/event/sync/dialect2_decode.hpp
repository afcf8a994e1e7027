// From JSON to the values of dialect 2.
//
// Holds: one function for each object that a frame can be.
// Must not touch: frames, sockets.
// Invariants: what does not fit is a Misfit. Unknown keys are ignored outside the bodies of
//     dialect 1, so that more can be added.
// Tests: clients/cpp/tests/sync_test.cpp, clients/cpp/fuzz/decode_fuzz.cpp.

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "../decode.hpp"
#include "../errors.hpp"
#include "../json.hpp"
#include "outputs.hpp"
#include "requests.hpp"
#include "values.hpp"

namespace supvisors::event::detail {

struct Misfit {
    std::string detail;
};

// The value of a key, if this is an object that has it. Of a key that stands twice the last counts.
inline const Field* member(const Field& object, std::string_view key) {
    for (auto item = object.items.rbegin(); item != object.items.rend(); ++item) {
        if (item->key == key) {
            return &*item;
        }
    }
    return nullptr;
}

// The same for all keys of an object.
[[nodiscard]] inline std::map<std::string_view, const Field*> members(const Field& object) {
    std::map<std::string_view, const Field*> found;
    for (const Field& item : object.items) {
        found[item.key] = &item;
    }
    return found;
}

inline const Field& at(const Field& object, const char* key) {
    const Field* found = member(object, key);
    if (found == nullptr) {
        throw Misfit{std::string(key) + " is missing"};
    }
    return *found;
}

[[nodiscard]] inline bool is_list_of(const Field& value, std::size_t count) {
    return value.kind == Kind::list && value.items.size() == count;
}

[[nodiscard]] inline std::int64_t integer(const Field& value, std::int64_t min, std::int64_t max) {
    if (value.kind != Kind::integer || value.integer < min || value.integer > max) {
        throw Misfit{"an integer is missing or out of its range"};
    }
    return value.integer;
}

[[nodiscard]] inline std::int64_t number(const Field& value) { return integer(value, 0, time_max); }

[[nodiscard]] inline std::string text(const Field& value) {
    if (value.kind != Kind::text) {
        throw Misfit{"a string is missing"};
    }
    return value.text;
}

[[nodiscard]] inline std::string identity(const Field& value) {
    std::string name = text(value);
    if (!is_identity(name)) {
        throw Misfit{"an ID must have 1 to 32 characters of A-Z a-z 0-9 _ -"};
    }
    return name;
}

// The text of a key that may be missing.
[[nodiscard]] inline std::string text_or_empty(const Field& object, const char* key) {
    const Field* found = member(object, key);
    return found == nullptr ? std::string{} : text(*found);
}

inline void check_version(const Field& object) {
    static_cast<void>(integer(at(object, "v"), sync_version, sync_version));
}

// The value of a key that may be missing or null, read by a function.
template <class Read>
auto optional_at(const Field& object, const char* key, Read&& read)
    -> std::optional<decltype(read(object))> {
    const Field* found = member(object, key);
    if (found == nullptr || found->kind == Kind::null) {
        return std::nullopt;
    }
    return read(*found);
}

[[nodiscard]] inline SourceId read_source(const Field& value) {
    if (!is_list_of(value, 3)) {
        throw Misfit{"id must be a list of three items"};
    }
    return {text(value.items[0]), text(value.items[1]), number(value.items[2])};
}

[[nodiscard]] inline Facts read_facts(const Field& value) {
    if (value.kind != Kind::object) {
        throw Misfit{"facts must be an object"};
    }
    const auto code = [](const Field& item) {
        using Limits = std::numeric_limits<std::int32_t>;
        return static_cast<std::int32_t>(integer(item, Limits::min(), Limits::max()));
    };
    Facts facts;
    facts.exit_code = optional_at(value, "exit_code", code);
    facts.signal = optional_at(value, "signal", code);
    facts.run_time_ms = optional_at(value, "run_time_ms", number);
    facts.spawn_error = text_or_empty(value, "spawn_error");
    const Field* restarts = member(value, "restarts");
    facts.restarts = restarts == nullptr ? 0 : number(*restarts);
    facts.reason = text_or_empty(value, "reason");
    return facts;
}

[[nodiscard]] inline Position read_position(const Field& value) {
    return {identity(at(value, "id")), number(at(value, "seq"))};
}

// How far the events of each address go; nothing where that is left out.
[[nodiscard]] inline Sources read_sources(const Field& object) {
    Sources sources;
    const Field* value = member(object, "sources");
    if (value == nullptr) {
        return sources;
    }
    if (value->kind != Kind::object) {
        throw Misfit{"sources must be an object"};
    }
    for (const auto& [address, life] : members(*value)) {
        if (!is_list_of(*life, 2)) {
            throw Misfit{"a source must be a list of two items"};
        }
        sources.emplace(address, std::pair(text(life->items[0]), number(life->items[1])));
    }
    return sources;
}

[[nodiscard]] inline Meta read_meta(const Field& value) {
    check_version(value);
    Meta meta;
    meta.stream = identity(at(value, "stream"));
    meta.seq = integer(at(value, "seq"), 1, time_max);
    meta.time_ms = number(at(value, "t"));
    meta.id = optional_at(value, "id", read_source);
    meta.facts = optional_at(value, "facts", read_facts);
    meta.record = optional_at(value, "record", number);
    return meta;
}

[[nodiscard]] inline Positions read_positions(const Field& value) {
    check_version(value);
    Positions positions;
    positions.stream = identity(at(value, "stream"));
    positions.time_ms = number(at(value, "t"));
    for (const auto& [name, seq] : members(at(value, "seqs"))) {
        positions.seqs.emplace(name, number(*seq));
    }
    const auto is_told = [&](std::string_view name) { return positions.seqs.count(name) != 0; };
    if (!std::all_of(all_headers.begin(), all_headers.end(), is_told) || !is_told(removed_name)) {
        throw Misfit{"seqs must contain every header and 'removed'"};
    }
    positions.journal = optional_at(value, "journal", read_position);
    positions.sources = read_sources(value);
    return positions;
}

[[nodiscard]] inline PageMeta read_page_meta(const Field& value) {
    check_version(value);
    PageMeta meta;
    meta.stream = identity(at(value, "stream"));
    meta.time_ms = number(at(value, "t"));
    meta.journal = optional_at(value, "journal", read_position);
    meta.next = optional_at(value, "next", number);
    meta.live_from = optional_at(value, "live_from", number);
    meta.gone = optional_at(value, "gone", number);
    meta.sources = read_sources(value);
    const int ends = static_cast<int>(meta.next.has_value()) +
                     static_cast<int>(meta.live_from.has_value()) +
                     static_cast<int>(meta.gone.has_value());
    if (ends != 1) {
        throw Misfit{"a page must have exactly one of next, live_from and gone"};
    }
    if (!meta.journal && !meta.gone) {
        throw Misfit{"a page has records but no journal ID"};
    }
    return meta;
}

template <class Body>
[[nodiscard]] Body body_of(const Field& value) {
    if (value.kind != Kind::object) {
        throw Misfit{"a body must be an object"};
    }
    std::vector<Field> fields;
    fields.reserve(value.items.size());
    for (const auto& item : members(value)) {
        fields.push_back(*item.second);
    }
    return body_of<Body>(fields);
}

template <class Body>
void read_statuses(const Field& lists, std::vector<StatusItem>& statuses) {
    const Field* found = member(lists, header_of<Body>);
    if (found == nullptr) {
        return;
    }
    if (found->kind != Kind::list) {
        throw Misfit{"each group of statuses must be a list"};
    }
    for (const Field& item : found->items) {
        // Made where it stays: g++ 12 warns of a variant that is moved there (maybe-uninitialized).
        StatusItem& status = statuses.emplace_back();
        if constexpr (std::is_same_v<Body, ProcessStatus>) {
            status.body.emplace<Body>(body_of<Body>(at(item, "body")));
            const Field& facts = at(item, "facts");
            if (facts.kind != Kind::null) {
                status.facts = read_facts(facts);
            }
        } else {
            status.body.emplace<Body>(body_of<Body>(item));
        }
    }
}

template <std::size_t... index>
[[nodiscard]] std::vector<StatusItem> read_all_statuses(
    const Field& lists, std::index_sequence<index...> /*all*/) {
    if (lists.kind != Kind::object) {
        throw Misfit{"statuses must be an object"};
    }
    std::vector<StatusItem> statuses;
    const auto read = [&](auto kind) {
        using Body = typename decltype(kind)::type;
        if constexpr (!std::is_same_v<Body, ProcessEvent>) {
            read_statuses<Body>(lists, statuses);
        }
    };
    (read(std::common_type<std::variant_alternative_t<index, Event>>{}), ...);
    return statuses;
}

[[nodiscard]] inline Record read_record(const Field& value) {
    Record record;
    record.seq = number(at(value, "seq"));
    record.time_ms = number(at(value, "t"));
    record.id = read_source(at(value, "id"));
    const Field& facts = at(value, "facts");
    record.facts = facts.kind == Kind::null ? std::nullopt : std::make_optional(read_facts(facts));
    record.body = body_of<ProcessEvent>(at(value, "body"));
    return record;
}

[[nodiscard]] inline std::vector<Record> read_records(const Field& value) {
    if (value.kind != Kind::list || value.items.size() > page_records_max) {
        throw Misfit{"records must be a list of at most 1,000 items"};
    }
    std::vector<Record> records;
    records.reserve(value.items.size());
    std::transform(value.items.begin(), value.items.end(), std::back_inserter(records),
                   read_record);
    return records;
}

}  // namespace supvisors::event::detail
