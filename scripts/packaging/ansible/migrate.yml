# Moves a cluster to the package `mesos_package`. See /usr/share/doc/mesos/docs/operate/fleet-playbook.md.

- name: Check every machine
  hosts: mesos_masters:mesos_agents
  gather_facts: false
  become: true
  any_errors_fatal: true
  check_mode: false
  tasks:
    - ansible.builtin.import_role: {name: mesos_switch, tasks_from: plan}
      run_once: true
    - ansible.builtin.import_role: {name: mesos_switch, tasks_from: preflight}
      vars: {switch_direction: migrate}

- name: Migrate the masters, the leader last
  hosts: mesos_pending_masters
  serial: 1
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: mesos_switch, tasks_from: batch}
      vars: {switch_direction: migrate, switch_daemon: master}
      when: not ansible_check_mode

- name: Migrate the agents in batches
  hosts: mesos_pending_agents
  serial: "{{ hostvars[groups.mesos_pending_agents[0]].switch_batches | map('length') | list if 'mesos_pending_agents' in groups else 1 }}"
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: mesos_switch, tasks_from: batch}
      vars: {switch_direction: migrate, switch_daemon: agent}
      when: not ansible_check_mode
