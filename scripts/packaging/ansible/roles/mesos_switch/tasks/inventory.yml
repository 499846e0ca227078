# Compares the inventory with the cluster: a gate says nothing about a machine that is not in the cluster.

- name: Require that the inventory has the masters of one cluster
  ansible.builtin.assert:
    that: switch_replicas | int <= switch_addresses | length and switch_leaders | int <= 1
    fail_msg: >-
      The inventory has {{ switch_addresses | length }} masters, of which {{ switch_leaders }} lead, and they know {{ switch_replicas }} replicas.
      List all masters of one cluster in mesos_masters
    quiet: true
  vars:
    switch_replicas: "{{ switch_snapshot.masters.values() | map(attribute='replicas') | max }}"
    switch_leaders: "{{ switch_snapshot.masters.values() | selectattr('leader') | list | length }}"

- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: List the agents
    switch_argv: "{{ switch_list_agents }}"

- name: Match the agents with the inventory
  ansible.builtin.set_fact:
    switch_agents: "{{ switch_matches }}"
  vars: {switch_hosts: "{{ groups['mesos_agents'] }}"}

- name: Show the agents that the inventory lacks
  ansible.builtin.debug:
    msg: "WARNING: these agents match no machine of the inventory: {{ switch_agents.others | join(', ') }}"
  when: switch_agents.others | length > 0

# A rollback is the remedy for an agent that cannot register.
- name: Require that the running agents are registered with this cluster
  ansible.builtin.assert:
    that: switch_strangers | length == 0
    fail_msg: >-
      These machines run an agent that is not registered with this cluster: {{ switch_strangers | join(', ') }}.
      Leave them out with --limit, or set mesos_agent_host to the name in 'mesos agent list'
    quiet: true
  vars:
    switch_strangers: >-
      {{ ansible_play_hosts | difference(switch_agents.racks | list) | map('extract', hostvars) | selectattr('switch_running', 'contains', 'agent')
         | map(attribute='inventory_hostname') | sort }}
  when: switch_direction == 'migrate'
