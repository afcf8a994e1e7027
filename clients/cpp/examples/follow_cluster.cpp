// Prints the state of the cluster and then every change as lines of JSON, until you press Ctrl-C.
//
// Usage: follow_cluster PORT [CURSOR_FILE]
//
// PORT is the event_port option in the [supvisors] section. With CURSOR_FILE, the program first
// replays the events since its last run, even if that run was killed. The cursor is saved after an
// event is printed, so the last event may be printed twice.

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <cstdio>
#include <exception>
#include <fstream>
#include <iostream>
#include <optional>
#include <stdexcept>
#include <string>
#include <supvisors/event.hpp>
#include <variant>

namespace {

using namespace supvisors::event;

volatile std::sig_atomic_t interrupted = 0;

void interrupt(int /*signal*/) { interrupted = 1; }

std::optional<Cursor> saved_cursor(const std::string& path) {
    std::ifstream file(path);
    std::string text;
    return std::getline(file, text) ? std::make_optional(Cursor::decode(text)) : std::nullopt;
}

// Replaces the file atomically, so that it is complete even if the program is killed.
void save(const std::optional<Cursor>& cursor, const std::string& path) {
    if (!cursor || path.empty()) {
        return;
    }
    const std::string whole = path + ".new";
    if (!(std::ofstream(whole) << cursor->encode() << std::endl) ||
        std::rename(whole.c_str(), path.c_str()) != 0) {
        throw std::runtime_error("cannot write " + path);
    }
}

// Returns whether this notification can advance the cursor.
bool moves_cursor(const StreamItem& item) {
    const auto* change = std::get_if<Change>(&item);
    return std::holds_alternative<Joined>(item) || std::holds_alternative<Gap>(item) ||
           std::holds_alternative<Missed>(item) || std::holds_alternative<Lost>(item) ||
           std::holds_alternative<Survived>(item) || (change != nullptr && change->id);
}

void print(const Cluster& cluster) {
    const auto print_all = [](const auto& table) {
        for (const auto& [name, status] : table) {
            std::cout << to_line(Event{status}) << '\n';
        }
    };
    if (cluster.supvisors()) {
        std::cout << to_line(Event{*cluster.supvisors()}) << '\n';
    }
    print_all(cluster.addresses());
    print_all(cluster.applications());
    print_all(cluster.processes());
    for (const auto& process : cluster.health()) {
        print_all(process.second);
    }
    print_all(cluster.alarms());
}

void follow(int port, const std::string& cursor_path) {
    Options options;
    options.port = port;
    Wish wish;
    wish.cursor = saved_cursor(cursor_path);
    SyncSubscriber subscriber(options, wish);
    while (interrupted == 0 && std::cout) {
        const auto item = subscriber.receive(std::chrono::milliseconds(500));
        if (!item) {
            continue;
        }
        std::cout << to_line(*item) << '\n';
        if (std::holds_alternative<Joined>(*item)) {
            print(subscriber.cluster());
        }
        std::cout << std::flush;
        if (moves_cursor(*item)) {
            save(subscriber.cursor(), cursor_path);
        }
    }
}

}  // namespace

int main(int argc, char* argv[]) {
    if (argc != 2 && argc != 3) {
        std::cerr << "usage: follow_cluster PORT [CURSOR_FILE]\n";
        return 2;
    }
    std::signal(SIGINT, interrupt);
    std::signal(SIGTERM, interrupt);
    try {
        follow(std::atoi(argv[1]), argc == 3 ? argv[2] : "");
    } catch (const std::exception& error) {
        std::cerr << "follow_cluster: " << error.what() << '\n';
        return 1;
    }
    return 0;
}
