// Formats the notifications of a synchronised client as JSON, as in the protocol's transcripts.

#pragma once

#include <format>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "../model.hpp"
#include "../schema.hpp"
#include "../text.hpp"
#include "outputs.hpp"

namespace supvisors::event::detail {

template <class Value>
std::string or_null(const std::optional<Value>& value) {
    return value ? json_of(*value) : "null";
}

inline std::string json_of(const Facts& facts) {
    return std::format(
        R"({{"exit_code": {}, "signal": {}, "run_time_ms": {}, "spawn_error": {}, )"
        R"("restarts": {}, "reason": {}, "cause": {}, "previous_address": {}}})",
        or_null(facts.exit_code), or_null(facts.signal), or_null(facts.run_time_ms),
        json_string(facts.spawn_error), facts.restarts, json_string(facts.reason),
        json_string(facts.cause), json_string(facts.previous_address));
}

inline std::string json_of(const SourceId& id) {
    return std::format("[{}, {}, {}]", json_string(id.address), json_string(id.boot), id.seq);
}

// Formats a Change, Lost or Survived. `body` holds the keys that precede "facts".
std::string item_line(const std::string& body, const auto& item) {
    return std::format(R"({{{}, "facts": {}, "t": {}}})", body,
                       item.facts ? json_of(*item.facts) : "null", item.time_ms);
}

std::string event_keys(std::string_view key, const auto& body, const SourceId& id) {
    return std::format(R"("{}": {}, "id": {})", key, to_json(body), json_of(id));
}

inline std::string body_keys(const Change& change) {
    return std::visit(
        [&]<class Body>(const Body& body) {
            if (change.id) {
                return event_keys("event", body, *change.id);
            }
            return std::format(R"("status": "{}", "body": {})", header_of<Body>, to_json(body));
        },
        change.body);
}

}  // namespace supvisors::event::detail

namespace supvisors::event {

// Returns one JSON object without a newline: {"joined": true}, {"status": header, "body": …,
// "facts": …, "t": …}, {"event": body, "id": …, "facts": …, "t": …}, {"removed": …}, {"gap": […]},
// {"missed": …}, {"lost": body, "id": …, "facts": …, "t": …}, the same with "survived",
// {"stale": true} or {"current": true}.
[[nodiscard]] inline std::string to_line(const StreamItem& item) {
    using namespace detail;
    return std::visit(
        overloaded{
            [](const Joined&) { return std::string(R"({"joined": true})"); },
            [](const Change& change) { return item_line(body_keys(change), change); },
            [](const Lost& lost) { return item_line(event_keys("lost", lost.body, lost.id), lost); },
            [](const Survived& survived) {
                return item_line(event_keys("survived", survived.body, survived.id), survived);
            },
            [](const Stale&) { return std::string(R"({"stale": true})"); },
            [](const Current&) { return std::string(R"({"current": true})"); },
            [](const Vanished& gone) {
                return std::format(R"({{"removed": {{"application": {}, "process": {}}}}})",
                                   json_string(gone.application), json_string(gone.process));
            },
            [](const Gap& gap) {
                return std::format(R"({{"gap": [{}, {}, {}]}})", json_string(gap.header), gap.first,
                                   gap.last);
            },
            [](const Missed& missed) {
                return std::format(
                    R"({{"missed": {{"address": {}, "boot": {}, "first": {}, "last": {}}}}})",
                    json_string(missed.address), json_string(missed.boot), missed.first,
                    missed.last);
            },
        },
        item);
}

}  // namespace supvisors::event
