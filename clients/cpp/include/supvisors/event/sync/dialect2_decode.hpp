// Converts the JSON objects of dialect 2 to structs.
//
// Invalid input throws SchemaError. Outside dialect 1 bodies, unknown keys are ignored so that
// later versions can add keys.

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

struct SchemaError {
    std::string detail;
};

// Returns an object's value for a key, or nullptr. If the key occurs twice, the last value wins.
inline const Field* member(const Field& object, std::string_view key) {
    for (auto item = object.items.rbegin(); item != object.items.rend(); ++item) {
        if (item->key == key) {
            return &*item;
        }
    }
    return nullptr;
}

// Returns an object's values by key. If a key occurs twice, the last value wins.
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
        throw SchemaError{std::string(key) + " is missing"};
    }
    return *found;
}

[[nodiscard]] inline bool is_list_of(const Field& value, std::size_t count) {
    return value.kind == Kind::list && value.items.size() == count;
}

[[nodiscard]] inline std::int64_t integer(const Field& value, std::int64_t min, std::int64_t max) {
    if (value.kind != Kind::integer || value.integer < min || value.integer > max) {
        throw SchemaError{"an integer is missing or out of its range"};
    }
    return value.integer;
}

[[nodiscard]] inline std::int64_t number(const Field& value) { return integer(value, 0, time_max); }

[[nodiscard]] inline std::string text(const Field& value) {
    if (value.kind != Kind::text) {
        throw SchemaError{"a string is missing"};
    }
    return value.text;
}

[[nodiscard]] inline std::string identity(const Field& value) {
    std::string name = text(value);
    if (!is_identity(name)) {
        throw SchemaError{"an ID must have 1 to 32 characters of A-Z a-z 0-9 _ -"};
    }
    return name;
}

// Returns the string under a key, or an empty string if the key is missing.
[[nodiscard]] inline std::string text_or_empty(const Field& object, const char* key) {
    const Field* found = member(object, key);
    return found == nullptr ? std::string{} : text(*found);
}

inline void check_version(const Field& object) {
    static_cast<void>(integer(at(object, "v"), sync_version, sync_version));
}

// Converts the value of a key with `read`. Returns std::nullopt if it is missing or null.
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
        throw SchemaError{"id must be a list of three items"};
    }
    return {text(value.items[0]), text(value.items[1]), number(value.items[2])};
}

[[nodiscard]] inline Facts read_facts(const Field& value) {
    if (value.kind != Kind::object) {
        throw SchemaError{"facts must be an object"};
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
    facts.cause = text_or_empty(value, "cause");
    facts.previous_address = text_or_empty(value, "previous_address");
    return facts;
}

// Reads the key "facts", which is required but may be null.
[[nodiscard]] inline std::optional<Facts> read_nullable_facts(const Field& object) {
    const Field& facts = at(object, "facts");
    return facts.kind == Kind::null ? std::nullopt : std::make_optional(read_facts(facts));
}

[[nodiscard]] inline Position read_position(const Field& value) {
    return {identity(at(value, "id")), number(at(value, "seq"))};
}

// Reads the last event ID of each host. The result is empty if "sources" is missing.
[[nodiscard]] inline Sources read_sources(const Field& object) {
    Sources sources;
    const Field* value = member(object, "sources");
    if (value == nullptr) {
        return sources;
    }
    if (value->kind != Kind::object) {
        throw SchemaError{"sources must be an object"};
    }
    for (const auto& [address, run] : members(*value)) {
        if (!is_list_of(*run, 2)) {
            throw SchemaError{"a source must be a list of two items"};
        }
        sources.emplace(address, std::pair(text(run->items[0]), number(run->items[1])));
    }
    return sources;
}

[[nodiscard]] inline Boots read_boots(const Field& value) {
    if (value.kind != Kind::object) {
        throw SchemaError{"boots must be an object"};
    }
    Boots boots;
    for (const auto& [address, runs] : members(value)) {
        if (runs->kind != Kind::list) {
            throw SchemaError{"boots must map each host to a list"};
        }
        std::vector<Boot>& found = boots[std::string(address)];
        for (const Field& run : runs->items) {
            if (!is_list_of(run, 4)) {
                throw SchemaError{"a run in boots must be a list of four items"};
            }
            found.push_back({text(run.items[0]), number(run.items[1]), number(run.items[2]),
                             number(run.items[3])});
        }
    }
    return boots;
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
    const auto has_seq = [&](std::string_view name) {
        return name == header_of<HealthStatus> || name == header_of<AlarmStatus> ||
               positions.seqs.contains(name);
    };
    if (!std::ranges::all_of(all_headers, has_seq) || !has_seq(removed_name)) {
        throw SchemaError{"seqs must contain 'removed' and every header except 'health' and 'alarm'"};
    }
    positions.journal = optional_at(value, "journal", read_position);
    positions.sources = read_sources(value);
    if (const Field* cluster = member(value, "cluster")) {
        positions.cluster = identity(*cluster);
    }
    if (const Field* stale = member(value, "stale")) {
        if (stale->kind != Kind::boolean) {
            throw SchemaError{"stale must be a boolean"};
        }
        positions.is_stale = stale->integer != 0;
    }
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
    if (const Field* boots = member(value, "boots")) {
        meta.boots = read_boots(*boots);
    }
    const int ends = static_cast<int>(meta.next.has_value()) +
                     static_cast<int>(meta.live_from.has_value()) +
                     static_cast<int>(meta.gone.has_value());
    if (ends != 1) {
        throw SchemaError{"a page must have exactly one of next, live_from and gone"};
    }
    if (!meta.journal && !meta.gone) {
        throw SchemaError{"a page has records but no journal ID"};
    }
    return meta;
}

template <class Body>
[[nodiscard]] Body body_of(const Field& value) {
    if (value.kind != Kind::object) {
        throw SchemaError{"a body must be an object"};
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
        throw SchemaError{"each group of statuses must be a list"};
    }
    for (const Field& item : found->items) {
        if constexpr (std::is_same_v<Body, ProcessStatus>) {
            statuses.push_back({body_of<Body>(at(item, "body")), read_nullable_facts(item)});
        } else {
            statuses.push_back({body_of<Body>(item), std::nullopt});
        }
    }
}

template <std::size_t... index>
[[nodiscard]] std::vector<StatusItem> read_all_statuses(
    const Field& lists, std::index_sequence<index...> /*all*/) {
    if (lists.kind != Kind::object) {
        throw SchemaError{"statuses must be an object"};
    }
    std::vector<StatusItem> statuses;
    const auto read = [&]<class Body>(std::type_identity<Body> /*kind*/) {
        if constexpr (!std::is_same_v<Body, ProcessEvent>) {
            read_statuses<Body>(lists, statuses);
        }
    };
    (read(std::type_identity<std::variant_alternative_t<index, Event>>{}), ...);
    return statuses;
}

[[nodiscard]] inline Record read_record(const Field& value) {
    Record record;
    record.seq = number(at(value, "seq"));
    record.time_ms = number(at(value, "t"));
    record.id = read_source(at(value, "id"));
    record.facts = read_nullable_facts(value);
    record.body = body_of<ProcessEvent>(at(value, "body"));
    return record;
}

[[nodiscard]] inline std::vector<Record> read_records(const Field& value) {
    if (value.kind != Kind::list || value.items.size() > page_records_max) {
        throw SchemaError{"records must be a list of at most 1,000 items"};
    }
    std::vector<Record> records;
    records.reserve(value.items.size());
    std::ranges::transform(value.items, std::back_inserter(records), read_record);
    return records;
}

}  // namespace supvisors::event::detail
