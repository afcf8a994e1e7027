// The exception for a malformed message, and its reasons.
//
// wire/README.md explains each reason. Their names are stable, and match the test vectors.

#pragma once

#include <array>
#include <format>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

#include "model.hpp"

namespace supvisors::event {

enum class Reason {
    frame_count,
    unknown_header,
    not_utf8,
    bad_json,
    not_an_object,
    duplicate_key,
    missing_key,
    extra_key,
    wrong_type,
    out_of_range,
    unknown_code,
    contradiction,
    bad_meta,
    bad_content,
};

template <>
inline constexpr std::array<Named<Reason>, 14> states<Reason>{{
    {Reason::frame_count, "frame_count"},
    {Reason::unknown_header, "unknown_header"},
    {Reason::not_utf8, "not_utf8"},
    {Reason::bad_json, "bad_json"},
    {Reason::not_an_object, "not_an_object"},
    {Reason::duplicate_key, "duplicate_key"},
    {Reason::missing_key, "missing_key"},
    {Reason::extra_key, "extra_key"},
    {Reason::wrong_type, "wrong_type"},
    {Reason::out_of_range, "out_of_range"},
    {Reason::unknown_code, "unknown_code"},
    {Reason::contradiction, "contradiction"},
    {Reason::bad_meta, "bad_meta"},
    {Reason::bad_content, "bad_content"},
}};

// A received message violates the protocol. The cause is in the publisher, not in your program. A
// Subscriber drops the message, counts it and continues with the next one.
class WireError : public std::runtime_error {
public:
    WireError(Reason reason, std::string header, const std::string& detail)
        : std::runtime_error(text(reason, header, detail)),
          reason_(reason),
          header_(std::move(header)) {}

    // The kind of violation. wire/README.md lists the reasons.
    [[nodiscard]] Reason reason() const noexcept { return reason_; }

    // Up to 64 bytes of the first frame. They are not escaped, and may not be valid text.
    [[nodiscard]] const std::string& header() const noexcept { return header_; }

private:
    static std::string text(Reason reason, const std::string& header, const std::string& detail) {
        std::string printable;
        for (const char byte : header) {
            printable += byte >= ' ' && byte <= '~' ? byte : '?';
        }
        return std::format("{}: '{}': {}", to_string(reason), printable, detail);
    }

    Reason reason_;
    std::string header_;
};

}  // namespace supvisors::event
