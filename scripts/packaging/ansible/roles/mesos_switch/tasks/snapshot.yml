# Leaves the summary in `switch_snapshot`. The file becomes the gate's only when a machine is about to change.

- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Take a snapshot
    switch_argv: "{{ switch_take_snapshot }}"

- name: Read the snapshot's summary
  ansible.builtin.set_fact:
    switch_snapshot: "{{ switch_done.stdout | from_json }}"
