// A strict JSON reader, which rejects the input that RFC 8259 leaves to the implementation.
//
// Any input yields fields or throws JsonError, in time and memory proportional to its length.
// Values nested deeper than in any valid message are discarded, which bounds the recursion.

#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "errors.hpp"

namespace supvisors::event::detail {

// An internal decoding error. A caller that knows the header converts it to a WireError.
struct JsonError {
    Reason reason;
    std::string detail;
};

enum class Kind {
    null,
    boolean,
    integer,
    huge_integer,    // an integer that needs more than 64 bits
    fraction,  // a number with a fraction or an exponent
    text,
    list,
    object,
};

// A JSON value. `kind` selects the member that holds it; a boolean is the integer 0 or 1.
// nlohmann::json is not used because it hides duplicate keys and allocates for every key and
// string.
struct Field {
    std::string key;  // empty outside of an object
    Kind kind = Kind::null;
    std::int64_t integer = 0;
    std::string text;
    std::vector<Field> items;  // of a list or an object, in the order of the text
};

// Returns whether the text is valid UTF-8: no overlong forms, surrogates or values above U+10FFFF.
[[nodiscard]] inline bool is_utf8(std::string_view text) noexcept {
    const auto byte = [&](std::size_t at) { return static_cast<unsigned char>(text[at]); };
    for (std::size_t at = 0; at < text.size();) {
        const unsigned first = byte(at);
        std::size_t more = 0;
        unsigned low = 0x80;   // the lower bound of the second byte
        unsigned high = 0xBF;  // its upper bound
        if (first < 0x80) {
            ++at;
            continue;
        }
        if (first >= 0xC2 && first <= 0xDF) {
            more = 1;
        } else if (first >= 0xE0 && first <= 0xEF) {
            more = 2;
            low = first == 0xE0 ? 0xA0 : low;
            high = first == 0xED ? 0x9F : high;
        } else if (first >= 0xF0 && first <= 0xF4) {
            more = 3;
            low = first == 0xF0 ? 0x90 : low;
            high = first == 0xF4 ? 0x8F : high;
        } else {
            return false;
        }
        if (text.size() - at <= more || byte(at + 1) < low || byte(at + 1) > high) {
            return false;
        }
        for (std::size_t next = at + 2; next <= at + more; ++next) {
            if (byte(next) < 0x80 || byte(next) > 0xBF) {
                return false;
            }
        }
        at += more + 1;
    }
    return true;
}

// A SAX handler for nlohmann's parser that builds a tree of Field values.
class FieldReader {
public:
    Field root;
    std::string error;  // of the parser

    bool null() { return store(Kind::null); }
    bool boolean(bool value) { return store(Kind::boolean, value ? 1 : 0); }
    bool number_integer(std::int64_t value) { return store(Kind::integer, value); }
    bool number_unsigned(std::uint64_t value) {
        constexpr auto max = static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max());
        return value > max ? store(Kind::huge_integer)
                           : store(Kind::integer, static_cast<std::int64_t>(value));
    }
    bool number_float(double /*value*/, const std::string& text) {
        // The parser reports integers of more than 64 bits as floats.
        const bool is_integer = text.find_first_of(".eE") == std::string::npos;
        return store(is_integer ? Kind::huge_integer : Kind::fraction);
    }
    bool string(std::string& value) {
        if (Field* field = next(Kind::text)) {
            field->text = std::move(value);
        }
        return true;
    }
    bool binary(nlohmann::json::binary_t& /*value*/) { return false; }  // JSON has none

    bool start_object(std::size_t /*size*/) { return open(Kind::object); }
    bool key(std::string& name) {
        if (depth_ <= depth_max) {
            open_[depth_ - 1]->items.emplace_back().key = std::move(name);
        }
        return true;
    }
    bool end_object() { return close(); }
    bool start_array(std::size_t /*size*/) { return open(Kind::list); }
    bool end_array() { return close(); }
    bool parse_error(std::size_t position, const std::string& /*token*/,
                     const nlohmann::json::exception& /*exception*/) {
        error = "invalid JSON at byte " + std::to_string(position);
        return false;
    }

private:
    // The deepest list of the protocol holds the addresses of a process in a snapshot.
    static constexpr std::size_t depth_max = 5;
    // A live message has at most this many lists and objects, and this many keys per object.
    static constexpr std::size_t usual_count = 8;

    // Returns the field for the current value and sets its kind, or nullptr if it is too deep.
    Field* next(Kind kind) {
        if (depth_ > depth_max) {
            return nullptr;
        }
        Field* field = &root;
        if (depth_ > 0) {
            Field& outer = *open_[depth_ - 1];
            field = outer.kind == Kind::list ? &outer.items.emplace_back() : &outer.items.back();
        }
        field->kind = kind;
        return field;
    }
    bool store(Kind kind, std::int64_t integer = 0) {
        if (Field* field = next(kind)) {
            field->integer = integer;
        }
        return true;
    }
    bool open(Kind kind) {
        Field* field = next(kind);
        if (depth_ < depth_max) {
            open_[depth_] = field;
            // Reserving space in every list would let a small input allocate a lot of memory.
            if (++opened_ <= usual_count) {
                field->items.reserve(usual_count);
            }
        }
        ++depth_;
        return true;
    }
    bool close() {
        --depth_;
        return true;
    }

    std::array<Field*, depth_max> open_{};  // stable, because only the innermost one grows
    std::size_t depth_ = 0;
    std::size_t opened_ = 0;
};

// Parses exactly one JSON value. Throws JsonError for any other input.
[[nodiscard]] inline Field read_value(std::string_view raw) {
    FieldReader reader;
    // The parser would skip a byte order mark, and treat a NUL as the end of the input.
    if (raw.starts_with("\xEF\xBB\xBF") || raw.contains('\0')) {
        reader.error = "unexpected byte order mark or NUL";
    } else if (nlohmann::json::sax_parse(raw, &reader)) {
        return std::move(reader.root);
    }
    // The parser already rejects invalid UTF-8. This check only selects the right reason.
    if (!is_utf8(raw)) {
        throw JsonError{Reason::not_utf8, "the body is not valid UTF-8"};
    }
    throw JsonError{Reason::bad_json, reader.error};
}

// Parses exactly one JSON object and returns its fields in order. Throws JsonError otherwise.
[[nodiscard]] inline std::vector<Field> read_object(std::string_view raw) {
    Field value = read_value(raw);
    if (value.kind != Kind::object) {
        throw JsonError{Reason::not_an_object, "the body is not a JSON object"};
    }
    return std::move(value.items);
}

}  // namespace supvisors::event::detail
