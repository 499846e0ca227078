- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Verify the snapshot
    switch_argv: "{{ switch_command + ['verify', '--wait=' ~ mesos_gate_wait, switch_gate] + (['--canary'] + mesos_canary_options) * (mesos_canary | bool) }}"
    switch_accepted: [0, 7, 8]

- name: Show the gate's result
  ansible.builtin.debug:
    msg: "{{ switch_done.stdout_lines }}"

- name: Note the gate's result
  ansible.builtin.set_fact:
    switch_verdict: "{{ switch_done.rc }}"
