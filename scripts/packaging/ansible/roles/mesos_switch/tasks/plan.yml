- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Run mesos migrate plan
    # Preflight checks that choice on each machine.
    switch_argv: "{{ switch_command + ['plan', '--docker-cni-chosen'] }}"
    switch_accepted: [0, 7]

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ switch_done.stdout_lines }}"

- name: Stop at the plan's problems
  ansible.builtin.fail:
    msg: The plan has problems. Fix them, or set mesos_ignore_plan_problems=true if they do not concern this run
  when: switch_done.rc != 0 and not mesos_ignore_plan_problems | bool

- name: Recommend the canary
  ansible.builtin.debug:
    msg: >-
      WARNING: without a canary, the gate passes a master or an agent that cannot start tasks unless a framework happens to launch some there.
      Set mesos_canary=true, and give the role, user and image of your tasks in mesos_canary_options
  when: not mesos_canary | bool
