# The gate does not wait for a daemon that was down at the snapshot.

- vars:
    switch_hosts: "{{ ansible_play_batch }}"
    switch_registered: >-
      {{ [] if switch_done.rc not in [0, 8] else switch_matches.racks | list if switch_daemon == 'agent'
         else [inventory_hostname] * (switch_done.stdout | from_json).masters[switch_addresses[inventory_hostname]].ready }}
  run_once: true
  block:
    - ansible.builtin.import_tasks: workstation.yml
      vars:
        switch_title: Wait until the daemons have registered
        switch_argv: "{{ switch_list_agents if switch_daemon == 'agent' else switch_take_snapshot }}"
        switch_retries: "{{ mesos_register_seconds | int // 5 if switch_verdict | int == 0 else 0 }}"
        switch_until: "{{ switch_registered | length == switch_hosts | length }}"
      ignore_errors: true

    - name: Note the daemons that have not registered
      ansible.builtin.set_fact:
        switch_missing: "{{ switch_hosts | difference(switch_registered) }}"

- name: Require that the new daemon has registered and has not restarted
  ansible.builtin.script: machine.sh {{ 'unregistered' if inventory_hostname in switch_missing else 'confirm' }}
  environment: "{{ switch_environment }}"
  changed_when: false
