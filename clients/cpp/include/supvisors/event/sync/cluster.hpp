// The client's copy of the cluster state: the latest status of each host, application and process.

#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "../model.hpp"
#include "outputs.hpp"
#include "values.hpp"

namespace supvisors::event {

template <class Value>
using Table = std::map<std::string, Value, std::less<>>;

class Cluster {
public:
    // Empty before the first snapshot, and if the header "supvisors" was not selected.
    [[nodiscard]] const std::optional<SupvisorsStatus>& supvisors() const noexcept {
        return supvisors_;
    }
    // Indexed by name.
    [[nodiscard]] const Table<AddressStatus>& addresses() const noexcept { return addresses_; }
    [[nodiscard]] const Table<ApplicationStatus>& applications() const noexcept {
        return applications_;
    }
    // Indexed by namespec ("group:name"). A process without known details has no entry in facts().
    [[nodiscard]] const Table<ProcessStatus>& processes() const noexcept { return processes_; }
    [[nodiscard]] const Table<Facts>& facts() const noexcept { return facts_; }
    // Indexed by namespec, and then by host. There is no entry for HealthState::none.
    [[nodiscard]] const Table<Table<HealthStatus>>& health() const noexcept { return health_; }
    // Indexed by application. There is no entry for AlarmState::healthy.
    [[nodiscard]] const Table<AlarmStatus>& alarms() const noexcept { return alarms_; }

    // Stores a status, and returns whether it changed anything.
    bool apply(const detail::StatusItem& item) {
        return std::visit(
            overloaded{
                [&](const SupvisorsStatus& status) {
                    return std::exchange(supvisors_, status) != status;
                },
                [&](const AddressStatus& status) {
                    return put(addresses_, status.address_name, status);
                },
                [&](const ApplicationStatus& status) {
                    return put(applications_, status.application_name, status);
                },
                [&](const ProcessStatus& status) {
                    const std::string name = namespec(status.application_name,
                                                      status.process_name);
                    const bool has_new_facts = put_facts(name, item.facts);
                    return put(processes_, name, status) || has_new_facts;
                },
                [](const ProcessEvent&) { return false; },
                [&](const HealthStatus& status) { return put_health(status); },
                [&](const AlarmStatus& status) {
                    return status.state == AlarmState::healthy
                               ? alarms_.erase(status.application_name) != 0
                               : put(alarms_, status.application_name, status);
                },
            },
            item.body);
    }

    // Removes an application or a process, and returns whether it existed.
    bool remove(const Vanished& gone) {
        if (gone.process.empty()) {
            return applications_.erase(gone.application) != 0;
        }
        const std::string name = namespec(gone.application, gone.process);
        facts_.erase(name);
        return processes_.erase(name) != 0;
    }

    // Removes the health statuses that are not in a snapshot. Returns HealthState::none for each of
    // them, sorted by namespec and host.
    [[nodiscard]] std::vector<HealthStatus> keep_only_health(
        const std::vector<detail::StatusItem>& items) {
        std::set<std::pair<std::string, std::string>> listed;
        for (const detail::StatusItem& item : items) {
            if (const auto* status = std::get_if<HealthStatus>(&item.body)) {
                listed.emplace(namespec(status->application_name, status->process_name),
                               status->address);
            }
        }
        std::vector<HealthStatus> cleared;
        for (const auto& [name, by_host] : health_) {
            for (const auto& [host, status] : by_host) {
                if (!listed.contains({name, host})) {
                    cleared.push_back(
                        {status.application_name, status.process_name, host, HealthState::none, {}});
                }
            }
        }
        for (const HealthStatus& status : cleared) {
            put_health(status);
        }
        return cleared;
    }

    // Removes the alarms that are not in a snapshot. Returns AlarmState::healthy for each of them,
    // sorted by application.
    [[nodiscard]] std::vector<AlarmStatus> keep_only_alarms(
        const std::vector<detail::StatusItem>& items) {
        Table<AlarmStatus> missing = alarms_;
        for (const detail::StatusItem& item : items) {
            if (const auto* status = std::get_if<AlarmStatus>(&item.body)) {
                missing.erase(status->application_name);
            }
        }
        std::vector<AlarmStatus> cleared;
        for (const auto& entry : missing) {
            alarms_.erase(entry.first);
            cleared.push_back({entry.first, AlarmState::healthy});
        }
        return cleared;
    }

    // Removes all other entries that are not in a snapshot. Returns the removed processes, followed
    // by the removed applications. A host that is not in the snapshot is no longer in the address
    // list.
    [[nodiscard]] std::vector<Vanished> keep_only(const std::vector<detail::StatusItem>& items) {
        std::set<std::string, std::less<>> addresses;
        std::set<std::string, std::less<>> applications;
        std::set<std::string, std::less<>> processes;
        for (const detail::StatusItem& item : items) {
            std::visit(overloaded{
                           [&](const AddressStatus& s) { addresses.insert(s.address_name); },
                           [&](const ApplicationStatus& s) {
                               applications.insert(s.application_name);
                           },
                           [&](const ProcessStatus& s) {
                               processes.insert(namespec(s.application_name, s.process_name));
                           },
                           [](const auto&) {},
                       },
                       item.body);
        }
        std::vector<Vanished> gone;
        for (const auto& [name, status] : processes_) {
            if (!processes.contains(name)) {
                gone.push_back({status.application_name, status.process_name});
            }
        }
        for (const auto& [name, status] : applications_) {
            if (!applications.contains(name)) {
                gone.push_back({name, {}});
            }
        }
        for (const Vanished& one : gone) {
            remove(one);
        }
        std::erase_if(addresses_, [&](const auto& host) { return !addresses.contains(host.first); });
        return gone;
    }

private:
    static std::string namespec(const std::string& application, const std::string& process) {
        return application + ":" + process;
    }

    template <class Value>
    static bool put(Table<Value>& table, const std::string& name, const Value& value) {
        const auto [entry, is_new] = table.try_emplace(name, value);
        if (!is_new && entry->second == value) {
            return false;
        }
        entry->second = value;
        return true;
    }

    bool put_facts(const std::string& name, const std::optional<Facts>& facts) {
        return facts ? put(facts_, name, *facts) : facts_.erase(name) != 0;
    }

    bool put_health(const HealthStatus& status) {
        const std::string name = namespec(status.application_name, status.process_name);
        Table<HealthStatus>& by_host = health_[name];
        if (status.state != HealthState::none) {
            return put(by_host, status.address, status);
        }
        const bool existed = by_host.erase(status.address) != 0;
        if (by_host.empty()) {
            health_.erase(name);
        }
        return existed;
    }

    std::optional<SupvisorsStatus> supvisors_;
    Table<AddressStatus> addresses_;
    Table<ApplicationStatus> applications_;
    Table<ProcessStatus> processes_;
    Table<Facts> facts_;
    Table<Table<HealthStatus>> health_;
    Table<AlarmStatus> alarms_;
};

}  // namespace supvisors::event
