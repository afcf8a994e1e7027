// The outputs of the synchroniser: notifications for your program, and subscription changes for the
// socket.

#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "../model.hpp"

namespace supvisors::event {

// Details of a process that are not part of the message body.
struct Facts {
    std::optional<std::int32_t> exit_code;    // of its last run; empty if a signal ended it
    std::optional<std::int32_t> signal;       // the signal that ended its last run
    std::optional<std::int64_t> run_time_ms;  // the duration of its last run
    std::string spawn_error;                  // why it could not be started, or empty
    std::int64_t restarts = 0;                // the number of automatic restarts
    std::string reason;                       // why it is in this state, or empty
    // A code for the reason, such as "crash" or "host_lost", or empty. Later versions may add codes.
    std::string cause{};
    std::string previous_address{};  // the host of the copy that this process replaces, or empty

    bool operator==(const Facts&) const = default;
};

// The unique ID of a process event. It is the same on every agent and in every replay.
struct SourceId {
    std::string address;
    std::string boot;      // the ID of one run of the host's supervisord
    std::int64_t seq = 0;  // the number of the event within that run

    bool operator==(const SourceId&) const = default;
};

// The client has received the complete cluster state for the first time.
struct Joined {};

// A status has changed and is already in the Cluster, or a process changed state on one host.
struct Change {
    Event body;
    std::optional<Facts> facts;  // for a ProcessStatus or a ProcessEvent, if known
    std::optional<SourceId> id;  // only for a ProcessEvent
    std::int64_t time_ms = 0;    // Unix time of publication, or of the snapshot after a loss
    // For a ProcessEvent: its record number in the agent's journal, if known.
    std::optional<std::int64_t> record = std::nullopt;
};

// A process was lost with its host, whose supervisord could not report the end of the process.
// The last events of that host may be missing too.
struct Lost {
    ProcessEvent body;  // has the lost host and the state FATAL
    std::optional<Facts> facts;
    SourceId id;
    std::int64_t time_ms = 0;
    std::optional<std::int64_t> record = std::nullopt;
};

// A process that was reported as Lost has kept running, and its host is responding again.
struct Survived {
    ProcessEvent body;  // has the current state
    std::optional<Facts> facts;
    SourceId id;
    std::int64_t time_ms = 0;
    std::optional<std::int64_t> record = std::nullopt;
};

// The cluster state may be out of date, because nothing has confirmed it for five seconds.
struct Stale {};

// The client has caught up after Stale.
struct Current {};

// An application or a process was removed. `process` is empty for a whole application.
struct Vanished {
    std::string application;
    std::string process;
};

// Published messages were lost and cannot be recovered. The client still brings its statuses up to
// date, but the lost events are not replayed.
struct Gap {
    std::string header;      // one of the headers, or "removed"
    std::int64_t first = 0;  // the first and the last lost sequence number, or journal record
    std::int64_t last = 0;   // number after a failed replay; last is 0 if it is unknown
};

// Process events of one host were lost and cannot be recovered. Use this type to count lost events,
// because a Gap counts only the messages of the connected agent.
struct Missed {
    std::string address;
    std::string boot;        // the ID of one run of the host's supervisord
    std::int64_t first = 0;  // the first and the last lost event number within that run
    std::int64_t last = 0;
};

using StreamItem =
    std::variant<Joined, Change, Vanished, Gap, Missed, Lost, Survived, Stale, Current>;

struct Subscribe {
    std::string topic;
};

struct Unsubscribe {
    std::string topic;
};

// The initial cursor belongs to another cluster. The client must report an error and stop.
struct ForeignCursor {};

using Output = std::variant<Subscribe, Unsubscribe, Joined, Change, Vanished, Gap, Missed, Lost,
                            Survived, Stale, Current, ForeignCursor>;
using Outputs = std::vector<Output>;

namespace detail {

// Returns whether the address in an ID stands for the lost and surviving processes of a host.
[[nodiscard]] inline bool is_loss(std::string_view address) { return address.ends_with("/lost"); }

inline void append(Outputs& outputs, Outputs more) {
    if (outputs.empty()) {  // the usual case: one event is handed up through several calls
        outputs = std::move(more);
        return;
    }
    for (Output& output : more) {
        outputs.push_back(std::move(output));
    }
}

}  // namespace detail

}  // namespace supvisors::event
