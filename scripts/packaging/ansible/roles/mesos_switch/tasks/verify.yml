- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Verify the snapshot
    switch_argv: "{{ switch_command + ['verify', '--wait=' ~ mesos_gate_wait, switch_gate] }}"
    switch_accepted: [0, 7, 8]

- name: Show the gate's result
  ansible.builtin.debug:
    msg: "{{ switch_done.stdout_lines }}"

- name: Stop unless the gate has passed
  ansible.builtin.fail:
    msg: >-
      The gate {{ 'failed' if switch_done.rc == 7 else 'is undecided' }}. The next run repeats it.
      To accept its findings and continue, delete {{ switch_gate }}
  when: switch_done.rc != 0
