# Leaves the summary in `switch_snapshot`. The file becomes the gate's only when a machine is about to change.

- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Take a snapshot
    switch_argv: "{{ switch_take_snapshot }}"
    # A rollback must work while the leader waits for agents; batch.yml stops a migration then.
    switch_accepted: "{{ [0, 8] if switch_done.rc == 8 and (switch_done.stdout | from_json).recovering_agents > 0 else [0] }}"

- name: Read the snapshot's summary
  ansible.builtin.set_fact:
    switch_snapshot: "{{ switch_done.stdout | from_json }}"
