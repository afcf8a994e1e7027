// Decodes the frames of a dialect 1 message. Any input yields an Event or throws a WireError.

#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "errors.hpp"
#include "json.hpp"
#include "model.hpp"
#include "schema.hpp"

namespace supvisors::event::detail {

inline JsonError mismatch(Reason reason, std::string_view key, const char* wanted) {
    return {reason, std::string(key) + " is not " + wanted};
}

// Returns the field's integer, or -1 (outside every valid range) if it exceeds 64 bits.
inline std::int64_t integer_of(const Field& field) {
    if (field.kind != Kind::integer && field.kind != Kind::huge_integer) {
        throw mismatch(Reason::wrong_type, field.key, "an integer");
    }
    return field.kind == Kind::integer ? field.integer : -1;
}

inline void expect(Kind kind, const Field& field, const char* wanted) {
    if (field.kind != kind) {
        throw mismatch(Reason::wrong_type, field.key, wanted);
    }
}

inline void fill(std::string& member, Field& field) {
    expect(Kind::text, field, "a string");
    member = std::move(field.text);
}

inline void fill(std::vector<std::string>& member, Field& field) {
    expect(Kind::list, field, "a list of strings");
    member.reserve(field.items.size());
    for (Field& item : field.items) {
        if (item.kind != Kind::text) {
            throw mismatch(Reason::wrong_type, field.key, "a list of strings");
        }
        member.push_back(std::move(item.text));
    }
}

inline void fill(bool& member, Field& field) {
    expect(Kind::boolean, field, "a boolean");
    member = field.integer != 0;
}

template <class Body, class Type>
void fill(Body& body, const Key<Body, Type>& key, Field& field) {
    if constexpr (std::is_enum_v<Type>) {
        const std::optional<Type> state = state_of<Type>(integer_of(field));
        if (!state) {
            throw mismatch(Reason::unknown_code, field.key, "a known state code");
        }
        body.*key.member = *state;
    } else if constexpr (std::is_integral_v<Type> && !std::is_same_v<Type, bool>) {
        const std::int64_t integer = integer_of(field);
        if (integer < 0 || integer > key.max) {
            throw mismatch(Reason::out_of_range, field.key, "in the valid range");
        }
        body.*key.member = static_cast<Type>(integer);
    } else {
        fill(body.*key.member, field);
    }
}

// Checks a state name. The state is already set, because every schema lists the code first.
template <class Body, class State>
void fill(Body& body, const NameOf<Body, State>& key, Field& field) {
    expect(Kind::text, field, "a string");
    if (field.text != to_string(body.*key.member)) {
        throw mismatch(Reason::contradiction, field.key, "the name that matches the state code");
    }
}

// Returns the field with this key, or nullptr. Tries the expected index `likely` first.
inline Field* find(std::vector<Field>& fields, std::size_t likely, std::string_view key) {
    if (likely < fields.size() && fields[likely].key == key) {
        return &fields[likely];
    }
    const auto found = std::ranges::find(fields, key, &Field::key);
    return found == fields.end() ? nullptr : &*found;
}

inline void reject_duplicates(const std::vector<Field>& fields) {
    std::vector<std::string_view> keys;
    keys.reserve(fields.size());
    for (const Field& field : fields) {
        keys.push_back(field.key);
    }
    std::ranges::sort(keys);
    if (std::ranges::adjacent_find(keys) != keys.end()) {
        throw JsonError{Reason::duplicate_key, "a key occurs twice"};
    }
}

// Builds a message body from its fields. Throws JsonError if they do not match the schema.
template <class Body>
Body body_of(std::vector<Field>& fields) {
    std::size_t count = 0;
    for_each_key<Body>([&](const auto& key) {
        if (find(fields, count++, key.name) == nullptr) {
            throw JsonError{Reason::missing_key, std::string(key.name) + " is missing"};
        }
    });
    if (fields.size() > count) {  // no key is missing, so one is duplicated or unexpected
        reject_duplicates(fields);
        throw JsonError{Reason::extra_key, "unexpected key for this header"};
    }
    Body body;
    std::size_t index = 0;
    for_each_key<Body>(
        [&](const auto& key) { fill(body, key, *find(fields, index++, key.name)); });
    if (const std::string_view fault = contradiction(body); !fault.empty()) {
        throw JsonError{Reason::contradiction, std::string(fault)};
    }
    return body;
}

template <class Body>
Body read_body(std::string_view raw) {
    std::vector<Field> fields = read_object(raw);
    return body_of<Body>(fields);
}

// Decodes the body as the Event alternative that has this header, if there is one.
template <std::size_t index = 0>
std::optional<Event> read_event(std::string_view header, std::string_view raw) {
    if constexpr (index < std::variant_size_v<Event>) {
        using Body = std::variant_alternative_t<index, Event>;
        if (header == Schema<Body>::header) {
            return read_body<Body>(raw);
        }
        return read_event<index + 1>(header, raw);
    }
    return std::nullopt;
}

// Truncates a header for a WireError, because a received header can have any length.
inline std::string truncated(std::string_view header) { return std::string(header.substr(0, 64)); }

// Decodes a message from its header and its JSON body. Throws WireError if they are invalid.
[[nodiscard]] inline Event decode_body(std::string_view header, std::string_view raw) {
    try {
        if (std::optional<Event> event = read_event(header, raw)) {
            return std::move(*event);
        }
    } catch (const JsonError& fault) {
        throw WireError(fault.reason, truncated(header), fault.detail);
    }
    throw WireError(Reason::unknown_header, truncated(header), "not a known header");
}

}  // namespace supvisors::event::detail

namespace supvisors::event {

// Decodes a message from all its frames, in the order in which they were received. Throws WireError
// unless they are exactly one valid dialect 1 message.
[[nodiscard]] inline Event decode(const std::vector<std::string_view>& frames) {
    const std::string_view header = frames.empty() ? std::string_view{} : frames.front();
    if (frames.size() != 2) {
        throw WireError(Reason::frame_count, detail::truncated(header),
                        std::to_string(frames.size()) + " frames instead of 2");
    }
    return detail::decode_body(header, frames.back());
}

}  // namespace supvisors::event
