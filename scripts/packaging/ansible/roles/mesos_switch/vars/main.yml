switch_package: "{{ (mesos_package if switch_direction == 'migrate' else mesos_rollback_package) | expanduser | realpath }}"
switch_cache: /var/cache/mesos-migrate
# Values reach machine.sh as variables, which Ansible quotes.
switch_environment:
  DIRECTION: "{{ switch_direction }}"
  PACKAGE: "{{ switch_staged }}"
  SERVICE: "{{ mesos_master_service if switch_daemon == 'master' else mesos_agent_service }}"

# Of all masters, also those that --limit excludes.
switch_addresses: >-
  {%- set addresses = {} -%}
  {%- for name in groups['mesos_masters'] -%}
    {%- set host = hostvars[name].mesos_master_host | default(hostvars[name].ansible_host) | default(name) -%}
    {%- set _ = addresses.update({name: host ~ ':' ~ hostvars[name].mesos_master_port | default(5050)}) -%}
  {%- endfor -%}
  {{ addresses }}
switch_command: "{{ [mesos_cli, 'migrate', '--master=' ~ switch_addresses.values() | join(',')] + mesos_cli_options }}"
# Exists from the start of a batch until its gate has passed and its daemons are confirmed.
switch_gate: "{{ mesos_gate_directory | expanduser | realpath }}/mesos-{{ switch_direction }}-gate.json"
