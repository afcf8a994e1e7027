// Builds and parses the topics of dialect 2. A client sends a request by subscribing to a topic.
// See the section "Dialect 2" of wire/README.md.

#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <format>
#include <limits>
#include <ranges>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "../model.hpp"
#include "../schema.hpp"

namespace supvisors::event::detail {

// Returns the headers in the order of Event. Each, and `removed`, has its own sequence numbers.
template <std::size_t... index>
constexpr std::array<std::string_view, sizeof...(index)> headers_of(
    std::index_sequence<index...> /*all*/) {
    return {header_of<std::variant_alternative_t<index, Event>>...};
}
inline constexpr auto all_headers =
    headers_of(std::make_index_sequence<std::variant_size_v<Event>>());
inline constexpr std::string_view removed_name = "removed";
inline constexpr std::string_view heartbeat_name = "beat";

// First byte of every topic of dialect 2; no header begins with it.
inline constexpr char mark = '\1';
inline constexpr int slot_count = 8;
inline constexpr std::size_t topic_bytes_max = 200;
inline constexpr std::size_t identity_max = 32;
// The journal ID that matches any journal, used in a replay request by time.
inline constexpr std::string_view any_journal = "*";

[[nodiscard]] inline std::string topic_of(std::string_view name) {
    return mark + std::string(name);
}

[[nodiscard]] inline std::string snapshot_topic(const std::string& client, int slot,
                                                const std::vector<std::string_view>& headers) {
    std::string topic = std::format("{}snap|{}|{}|", mark, client, slot);
    for (const std::string_view header : headers) {
        topic += topic.back() == '|' ? "" : ",";
        topic += header;
    }
    return topic;
}

// `from` is the number of the last record that the client has, or "t" and a time.
[[nodiscard]] inline std::string replay_topic(const std::string& client, int slot,
                                              std::string_view journal, const std::string& from) {
    return std::format("{}replay|{}|{}|{}|{}", mark, client, slot, journal, from);
}

[[nodiscard]] inline bool is_identity(std::string_view text) noexcept {
    constexpr std::string_view allowed =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-";
    return !text.empty() && text.size() <= identity_max &&
           text.find_first_not_of(allowed) == std::string_view::npos;
}

// Returns whether the text is an integer up to 2^53-1 without leading zeros.
[[nodiscard]] inline bool is_number(std::string_view text) {
    constexpr std::size_t digits_max = 16;
    const bool is_canonical = !text.empty() && text.size() <= digits_max &&
                          text.find_first_not_of("0123456789") == std::string_view::npos &&
                          (text.size() == 1 || text.front() != '0');
    return is_canonical && std::stoll(std::string(text)) <= time_max;
}

enum class RequestKind { none, snapshot, replay };

[[nodiscard]] inline bool is_list_of_headers(std::string_view text) {
    auto next = all_headers.begin();  // headers must be unique and in protocol order
    for (const auto name : std::views::split(text, ',')) {
        next = std::find(next, all_headers.end(), std::string_view(name));
        if (next == all_headers.end()) {
            return false;
        }
        ++next;
    }
    return !text.empty();
}

// Returns the kind of request that a topic encodes, or `none` if it is not a valid request.
[[nodiscard]] inline RequestKind parse_request(std::string_view topic) {
    if (topic.size() > topic_bytes_max || !topic.starts_with(mark)) {
        return RequestKind::none;
    }
    std::vector<std::string_view> words;
    for (const auto word : std::views::split(topic.substr(1), '|')) {
        words.emplace_back(word);
    }
    const auto matches = [&](std::string_view verb, std::size_t count) {
        return words.size() == count && words[0] == verb && is_identity(words[1]) &&
               words[2].size() == 1 && words[2] >= "0" && words[2] <= "7";
    };
    if (matches("snap", 4) && is_list_of_headers(words[3])) {
        return RequestKind::snapshot;
    }
    if (matches("replay", 5)) {
        const bool by_time = words[4].starts_with('t');
        const bool is_journal = by_time ? words[3] == any_journal : is_identity(words[3]);
        const bool is_begin = is_number(words[4].substr(by_time ? 1 : 0));
        return is_journal && is_begin ? RequestKind::replay : RequestKind::none;
    }
    return RequestKind::none;
}

}  // namespace supvisors::event::detail
