// Decodes the frames of a dialect 2 message. Any input yields a Message or throws a WireError.

#pragma once

#include <algorithm>
#include <cstddef>
#include <format>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "../decode.hpp"
#include "../errors.hpp"
#include "dialect2_decode.hpp"
#include "requests.hpp"
#include "values.hpp"

namespace supvisors::event::detail {

using Frames = std::vector<std::string_view>;

inline void check_count(const Frames& frames, std::size_t count) {
    if (frames.size() != count) {
        throw WireError(Reason::frame_count, truncated(frames.front()),
                        std::format("{} frames instead of {}", frames.size(), count));
    }
}

// Parses one frame with `read`, and converts any failure to a WireError with `reason`.
template <class Read>
auto read_frame(const Frames& frames, std::size_t index, Reason reason, Read&& read) {
    try {
        return read(read_value(frames[index]));
    } catch (const SchemaError& mismatch) {
        throw WireError(reason, truncated(frames.front()), mismatch.detail);
    } catch (const JsonError& fault) {
        throw WireError(reason, truncated(frames.front()), fault.detail);
    }
}

[[nodiscard]] inline Message read_live(std::string_view header, const Frames& frames) {
    check_count(frames, 3);
    Meta meta = read_frame(frames, 1, Reason::bad_meta, read_meta);
    if ((header == header_of<ProcessEvent>) != meta.id.has_value()) {
        throw WireError(Reason::bad_meta, std::string(header),
                        "id is required for an event, and invalid otherwise");
    }
    return Live{header, std::move(meta), decode_body(header, frames[2])};
}

[[nodiscard]] inline Message read_removed(const Frames& frames) {
    check_count(frames, 3);
    Meta meta = read_frame(frames, 1, Reason::bad_meta, read_meta);
    return Removed{std::move(meta),
                   read_frame(frames, 2, Reason::bad_content, [](const Field& value) {
                       return Vanished{text(at(value, "application")),
                                       text_or_empty(value, "process")};
                   })};
}

[[nodiscard]] inline Message read_snapshot(const Frames& frames) {
    check_count(frames, 3);
    Positions positions = read_frame(frames, 1, Reason::bad_meta, read_positions);
    constexpr auto all = std::make_index_sequence<std::variant_size_v<Event>>();
    return Snapshot{std::string(frames.front()), std::move(positions),
                    read_frame(frames, 2, Reason::bad_content, [&](const Field& value) {
                        return read_all_statuses(value, all);
                    })};
}

[[nodiscard]] inline Message read_page(const Frames& frames) {
    check_count(frames, 3);
    PageMeta meta = read_frame(frames, 1, Reason::bad_meta, read_page_meta);
    return Page{std::string(frames.front()), std::move(meta),
                read_frame(frames, 2, Reason::bad_content, read_records)};
}

// Decodes a dialect 2 message. Throws WireError if the frames are invalid.
[[nodiscard]] inline Message decode_sync(const Frames& frames) {
    const std::string_view topic = frames.empty() ? std::string_view{} : frames.front();
    const bool is_marked = topic.starts_with(mark);
    const std::string_view name = is_marked ? topic.substr(1) : std::string_view{};
    const auto* header = std::ranges::find(all_headers, name);
    if (header != all_headers.end()) {
        return read_live(*header, frames);
    }
    if (name == removed_name) {
        return read_removed(frames);
    }
    if (name == heartbeat_name) {
        check_count(frames, 2);
        return Heartbeat{read_frame(frames, 1, Reason::bad_meta, read_positions)};
    }
    switch (parse_request(topic)) {
        case RequestKind::snapshot: return read_snapshot(frames);
        case RequestKind::replay: return read_page(frames);
        case RequestKind::none: break;
    }
    throw WireError(Reason::unknown_header, truncated(topic), "not a dialect 2 topic");
}

[[nodiscard]] inline const std::string& stream_of(const Message& message) {
    return std::visit(
        overloaded{
            [](const Live& live) -> const std::string& { return live.meta.stream; },
            [](const Removed& removed) -> const std::string& { return removed.meta.stream; },
            [](const Heartbeat& last) -> const std::string& { return last.positions.stream; },
            [](const Snapshot& snapshot) -> const std::string& {
                return snapshot.positions.stream;
            },
            [](const Page& page) -> const std::string& { return page.meta.stream; },
        },
        message);
}

}  // namespace supvisors::event::detail
