switch_package: "{{ (mesos_package if switch_direction == 'migrate' else mesos_rollback_package) | expanduser | realpath }}"
switch_cache: /var/cache/mesos-migrate
# Values reach machine.sh as variables, which Ansible quotes.
switch_environment:
  DIRECTION: "{{ switch_direction }}"
  DAEMON: "{{ switch_daemon }}"
  STABLE_SECONDS: "{{ mesos_stable_seconds | int }}"
  IGNORE_LINK: "{{ 'yes' if mesos_ignore_linked_work_dir | bool else '' }}"
  IGNORE_VOLUMES: "{{ 'yes' if mesos_ignore_volume_problems | bool else '' }}"
  PACKAGE: "{{ switch_staged }}"
  SERVICE: "{{ mesos_master_service if switch_daemon == 'master' else mesos_agent_service }}"
  AGENT_SERVICE: "{{ mesos_agent_service if 'mesos_agents' in group_names else '' }}"

# Of all masters, also those that --limit excludes.
switch_addresses: >-
  {%- set addresses = {} -%}
  {%- for name in groups['mesos_masters'] -%}
    {%- set host = hostvars[name].mesos_master_host | default(hostvars[name].ansible_host) | default(name) -%}
    {%- set _ = addresses.update({name: host ~ ':' ~ hostvars[name].mesos_master_port | default(5050)}) -%}
  {%- endfor -%}
  {{ addresses }}
switch_options: "{{ ['--master=' ~ switch_addresses.values() | join(',')] + mesos_cli_options }}"
switch_command: "{{ [mesos_cli, 'migrate'] + switch_options }}"
# Exists from the start of a batch until its gate has passed and its daemons are confirmed.
switch_gate: "{{ mesos_gate_directory | expanduser | realpath }}/mesos-{{ switch_direction }}-gate.json"
switch_take_snapshot: "{{ switch_command + ['snapshot', '--output=json', switch_gate ~ '.next'] }}"
switch_list_agents: "{{ [mesos_cli, 'agent', 'list', '--output=json'] + switch_options }}"

# The daemons to switch on this machine. If it has both, and --limit names only one of the two groups, only that one.
switch_selected: >-
  {%- set terms = ansible_limit | default('') | regex_findall('[^\s,:&\[\]]+') -%}
  {%- set own = ['master'] * ('mesos_masters' in group_names) + ['agent'] * ('mesos_agents' in group_names) -%}
  {%- set named = ['master'] * ('mesos_masters' in terms) + ['agent'] * ('mesos_agents' in terms) -%}
  {{ own | select('in', named) | list or own }}

# From the output of `switch_list_agents`: the `racks` of those `switch_hosts` that have a connected agent, and the `others` among the agents.
switch_matches: >-
  {%- set index, racks, others = {}, {}, {} -%}
  {%- for agent in switch_done.stdout | from_json if agent.pid and agent.state != 'disconnected' -%}
    {%- set _ = index.update({agent.hostname | lower: agent, agent.pid.split('@')[-1].split(':')[0]: agent}) -%}
    {%- set _ = others.update({agent.id: agent.hostname}) -%}
  {%- endfor -%}
  {%- for name in switch_hosts -%}
    {%- set host = hostvars[name] -%}
    {%- set names = [host.mesos_agent_host] if host.mesos_agent_host is defined else [host.ansible_host | default(name)] + host.switch_names | default([name]) -%}
    {%- for agent in (names | map('lower') | select('in', index) | map('extract', index) | list)[:1] -%}
      {%- set _ = racks.update({name: agent.attributes.get(mesos_rack_attribute, '')}) -%}
      {%- set _ = others.pop(agent.id, '') -%}
    {%- endfor -%}
  {%- endfor -%}
  {{ {'racks': racks, 'others': others.values() | list} }}

# Lists of machines, those that are down first. The first has one machine, and running agents of two racks never share one.
switch_batching: >-
  {%- set down, racks, batches, known = [], {}, [], switch_agents.racks -%}
  {%- set pending = groups['mesos_agents'] | select('in', ansible_play_hosts) | map('extract', hostvars) | selectattr('switch_pending', 'contains', 'agent')
                    | map(attribute='inventory_hostname') | list -%}
  {%- for name in pending -%}
    {%- set rack = hostvars[name].mesos_rack | default(known.get(name, '')) | string -%}
    {%- set _ = (racks.setdefault(rack, []) if 'agent' in hostvars[name].switch_running else down).append(name) -%}
  {%- endfor -%}
  {%- set sizes = [] -%}
  {%- for size in mesos_batches | string | regex_findall('[0-9]+%?') -%}
    {%- set _ = sizes.append([1, size[:-1] | int * pending | length // 100] | max if '%' in size else size | int or pending | length) -%}
  {%- endfor -%}
  {%- set sizes = [1] * (sizes[0] != 1) + sizes -%}
  {%- for names in [down] + racks.values() | list -%}
    {%- for name in names -%}
      {%- set _ = batches.append([name]) if loop.first or batches[-1] | length == sizes[:batches | length][-1] else batches[-1].append(name) -%}
    {%- endfor -%}
  {%- endfor -%}
  {{ batches }}
