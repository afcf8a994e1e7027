"""Application patterns, labels and `#` with real supervisords."""

from __future__ import annotations

from pathlib import Path

from tests.support.live.managed import RUN_FOREVER, managed, wait_copies

RULES = r"""<root>
  <alias name="renderers">@gpu, spare</alias>
  <alias name="spare">@unused</alias>
  <application pattern="^farm_\d+$">
    <start_sequence>1</start_sequence>
    <program pattern="">
      <addresses>#, renderers</addresses>
      <start_sequence>1</start_sequence>
    </program>
  </application>
</root>"""
#: Supervisor sorts the processes by name, which is not the order of their numbers.
PROGRAMS = f"""
[program:farm_7]
command = {RUN_FOREVER}
process_name = render_%(process_num)d
numprocs = 3
numprocs_start = 9
autostart = false
startsecs = 0
"""


def test_processes_are_spread_over_a_label_even_after_a_restart_without_one_of_its_hosts(
    tmp_path: Path,
) -> None:
    with managed(tmp_path, RULES, written=PROGRAMS) as hosts:
        options = hosts.options.replace("synchro_timeout = 5", "synchro_timeout = 2")
        hosts.write("beta", hosts.names, f"{hosts.options}\nlabels = @gpu")
        hosts.write("gamma", hosts.names, f"{hosts.options}\nlabels = console, gpu")
        hosts.start()
        for number, host in ((9, "beta"), (10, "gamma"), (11, "beta")):
            wait_copies(hosts, f"farm_7:render_{number}", [host])
        warnings = [each for each in hosts.status("alpha")["warnings"] if "label" in each]
        assert ["@unused" in each for each in warnings] == [True]

        # Only the saved state tells the next master that beta is the first host with the label.
        hosts.kill_host(*hosts.names)
        hosts.write("alpha", hosts.names, options)
        hosts.write("gamma", hosts.names, f"{options}\nlabels = console, gpu")
        hosts.start("alpha", "gamma")
        wait_copies(hosts, "farm_7:render_10", ["gamma"], "alpha", "gamma")
        why = hosts.by_name["alpha"].rpc().supvisors.why("farm_7:render_9")
        assert why["addresses"] == []
        assert "selects beta" in why["places"][2]["refused"]
