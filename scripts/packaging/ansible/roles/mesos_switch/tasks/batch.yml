# One master or one batch of agents, between a snapshot and its verification.

# Despite any_errors_fatal, Ansible goes on to the next batch or play when a machine has become unreachable.
- name: Require that the previous batch is complete
  run_once: true
  ansible.builtin.assert:
    that: switch_gate is not exists
    fail_msg: The previous batch was interrupted. The next run repeats its gate
    quiet: true

- name: Take a snapshot
  run_once: true
  ansible.builtin.import_tasks: snapshot.yml

- name: Require that all other masters are ready
  ansible.builtin.assert:
    that: switch_unready | length == 0
    fail_msg: "Without {{ switch_unready | join(', ') }}, restarting this master may cost the quorum"
    quiet: true
  vars:
    switch_unready: >-
      {{ switch_snapshot.masters | dict2items | rejectattr('value.ready') | map(attribute='key')
         | reject('eq', switch_addresses[inventory_hostname]) | list }}
  when: switch_daemon == 'master'

- name: Require that the leader is last
  ansible.builtin.assert:
    that: not switch_snapshot.masters[switch_addresses[inventory_hostname]].leader or inventory_hostname == groups.mesos_pending_masters[-1]
    fail_msg: "{{ inventory_hostname }} has become the leader. Run the playbook again, which then takes it last"
    quiet: true
  when: switch_daemon == 'master'

- name: Require that the leader has heard from its agents
  run_once: true
  ansible.builtin.assert:
    that: switch_snapshot.recovering_agents == 0
    fail_msg: The leader still waits for agents to reregister, so the snapshot is incomplete. Try again when they are back or unreachable
    quiet: true
  when: switch_direction == 'migrate'

- run_once: true
  ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Keep the snapshot until the gate has passed
    switch_argv: [mv, "{{ switch_gate }}.next", "{{ switch_gate }}"]

- name: Install the package and restart the daemon
  ansible.builtin.script: machine.sh switch
  environment: "{{ switch_environment }}"

- name: Pause before the gate
  ansible.builtin.pause: {seconds: "{{ mesos_gate_pause }}"}
  when: mesos_gate_pause | int > 0

- name: Run the gate
  run_once: true
  ansible.builtin.import_tasks: verify.yml

# Before the verdict, because a daemon's log explains a gate that has waited in vain.
- ansible.builtin.import_tasks: confirm.yml

- run_once: true
  ansible.builtin.import_tasks: verdict.yml

- run_once: true
  ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Remove the snapshot
    switch_argv: [rm, "{{ switch_gate }}"]
