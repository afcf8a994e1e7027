// Formats events as JSON.
//
// to_json formats a body, and decoding its result gives the same value again. to_line returns
// a line with the keys "header" and "body", as they appear in `supvisors events --json`.

#pragma once

#include <format>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <variant>
#include <vector>

#include "model.hpp"
#include "schema.hpp"

namespace supvisors::event::detail {

// Quotes a string. Invalid UTF-8, which decoded values never contain, becomes U+FFFD.
inline std::string json_string(std::string_view text) {
    return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

inline std::string json_of(const std::string& text) { return json_string(text); }
inline std::string json_of(bool flag) { return flag ? "true" : "false"; }
inline std::string json_of(std::int64_t integer) { return std::to_string(integer); }
inline std::string json_of(std::int32_t integer) { return std::to_string(integer); }
inline std::string json_of(const std::vector<std::string>& texts) {
    std::string list = "[";
    for (const std::string& text : texts) {
        list += list.size() > 1 ? ", " : "";
        list += json_string(text);
    }
    return list + "]";
}

template <class Body, class Type>
std::string json_of(const Body& body, const Key<Body, Type>& key) {
    if constexpr (std::is_enum_v<Type>) {
        return json_of(static_cast<std::int64_t>(body.*key.member));
    } else {
        return json_of(body.*key.member);
    }
}

template <class Body, class State>
std::string json_of(const Body& body, const NameOf<Body, State>& key) {
    return json_string(to_string(body.*key.member));
}

}  // namespace supvisors::event::detail

namespace supvisors::event {

// Returns a body as a JSON object, with the keys in the order of the protocol.
template <class Body>
[[nodiscard]] std::string to_json(const Body& body) {
    std::string object = "{";
    detail::for_each_key<Body>([&](const auto& key) {
        object += object.size() > 1 ? ", \"" : "\"";
        object += std::string(key.name) + "\": " + detail::json_of(body, key);
    });
    return object + "}";
}

// Returns {"header": …, "body": {…}}, without a newline.
[[nodiscard]] inline std::string to_line(const Event& event) {
    return std::visit(
        []<class Body>(const Body& body) {
            return std::format(R"({{"header": "{}", "body": {}}})", header_of<Body>, to_json(body));
        },
        event);
}

}  // namespace supvisors::event
