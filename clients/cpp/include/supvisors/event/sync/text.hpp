// Formats the notifications of a synchronised client as JSON, as in the protocol's transcripts.

#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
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
    return "{\"exit_code\": " + or_null(facts.exit_code) +
           ", \"signal\": " + or_null(facts.signal) +
           ", \"run_time_ms\": " + or_null(facts.run_time_ms) +
           ", \"spawn_error\": " + json_string(facts.spawn_error) +
           ", \"restarts\": " + json_of(facts.restarts) +
           ", \"reason\": " + json_string(facts.reason) +
           ", \"cause\": " + json_string(facts.cause) +
           ", \"previous_address\": " + json_string(facts.previous_address) + "}";
}

inline std::string json_of(const SourceId& id) {
    return "[" + json_string(id.address) + ", " + json_string(id.boot) + ", " + json_of(id.seq) +
           "]";
}

inline std::string body_line(const Change& change) {
    return std::visit(
        [&](const auto& body) {
            using Body = std::decay_t<decltype(body)>;
            if (change.id) {
                return "\"event\": " + to_json(body) + ", \"id\": " + json_of(*change.id);
            }
            return "\"status\": \"" + std::string(header_of<Body>) +
                   "\", \"body\": " + to_json(body);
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
    return std::visit(
        overloaded{
            [](const Joined&) { return std::string(R"({"joined": true})"); },
            [](const Change& change) {
                return "{" + detail::body_line(change) +
                       ", \"facts\": " + (change.facts ? detail::json_of(*change.facts) : "null") +
                       ", \"t\": " + detail::json_of(change.time_ms) + "}";
            },
            [](const Lost& lost) {
                return R"({"lost": )" + to_json(lost.body) +
                       ", \"id\": " + detail::json_of(lost.id) +
                       ", \"facts\": " + (lost.facts ? detail::json_of(*lost.facts) : "null") +
                       ", \"t\": " + detail::json_of(lost.time_ms) + "}";
            },
            [](const Survived& survived) {
                return R"({"survived": )" + to_json(survived.body) +
                       ", \"id\": " + detail::json_of(survived.id) + ", \"facts\": " +
                       (survived.facts ? detail::json_of(*survived.facts) : "null") +
                       ", \"t\": " + detail::json_of(survived.time_ms) + "}";
            },
            [](const Stale&) { return std::string(R"({"stale": true})"); },
            [](const Current&) { return std::string(R"({"current": true})"); },
            [](const Vanished& gone) {
                return R"({"removed": {"application": )" + detail::json_string(gone.application) +
                       ", \"process\": " + detail::json_string(gone.process) + "}}";
            },
            [](const Gap& gap) {
                return R"({"gap": [)" + detail::json_string(gap.header) + ", " +
                       detail::json_of(gap.first) + ", " + detail::json_of(gap.last) + "]}";
            },
            [](const Missed& missed) {
                return R"({"missed": {"address": )" + detail::json_string(missed.address) +
                       ", \"boot\": " + detail::json_string(missed.boot) +
                       ", \"first\": " + detail::json_of(missed.first) +
                       ", \"last\": " + detail::json_of(missed.last) + "}}";
            },
        },
        item);
}

}  // namespace supvisors::event
