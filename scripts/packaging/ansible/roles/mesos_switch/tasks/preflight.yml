# Changes only the machines' /var/cache/mesos-migrate. Ends with the groups of the machines that are not finished.

# Ansible does not quote the name of a file that it copies.
- name: Check the package's name
  ansible.builtin.assert:
    that:
      - switch_package is file
      - switch_package | basename is match('[A-Za-z0-9._+~-]+[.](deb|rpm)$')
      - switch_package is not search("'")
    fail_msg: >-
      {{ switch_package }} must be a .deb or .rpm file on the workstation, whose name has only letters, digits and ._+~-,
      and whose path has no apostrophe
    quiet: true

- ansible.builtin.import_tasks: workstation.yml
  vars:
    switch_title: Identify the package
    switch_argv: [sha256sum, --zero, "{{ switch_package }}"]

- name: Name the package's copy
  ansible.builtin.set_fact:
    switch_staged: "{{ switch_cache }}/{{ switch_direction }}-{{ switch_done.stdout[:16] }}{{ switch_package[-4:] }}"
    switch_daemons: "{{ switch_selected }}"

# `script` is the only way to copy a file without Python: the package is the "script", and this command its interpreter.
- name: Copy the package
  ansible.builtin.script:
    cmd: "{{ switch_package | quote }}"
    executable: >-
      sh -ec 'rm -f "${0%-*}"-*; install -D -m 644 "$1" "$0.part"; mv "$0.part" "$0"' {{ switch_staged | quote }}
    creates: "{{ switch_staged }}"

- name: Run mesos-preflight and rehearse the installation
  ansible.builtin.script: machine.sh check
  environment: "{{ switch_environment }}"
  loop: "{{ switch_daemons }}"
  loop_control: {loop_var: switch_daemon}
  register: switch_checks
  changed_when: false

- name: Show what mesos-preflight found
  ansible.builtin.debug:
    msg: "{{ switch_checks.results | map(attribute='stdout_lines') | flatten }}"
    verbosity: "{{ 0 if ansible_check_mode else 1 }}"

- name: Show the warnings of mesos-preflight
  ansible.builtin.debug:
    msg: "{{ switch_warnings }}"
  vars:
    switch_warnings: "{{ switch_checks.results | map(attribute='stdout_lines') | flatten | select('match', 'warning |PROBLEM ') | list }}"
  when: switch_warnings | length > 0 and not ansible_check_mode and ansible_verbosity == 0

- name: Note the daemons that are not finished
  ansible.builtin.set_fact:
    switch_pending: "{{ switch_checks.results | rejectattr('stdout_lines', 'contains', 'finished') | map(attribute='switch_daemon') | list }}"
    switch_running: "{{ switch_checks.results | rejectattr('stdout_lines', 'contains', 'stopped') | map(attribute='switch_daemon') | list }}"
    switch_names: "{{ (switch_checks.results[0].stdout_lines | select('match', 'names: ') | join).split()[1:] }}"

- name: Ask the cluster
  run_once: true
  block:
    # Otherwise a second run would forget the loss that stopped the first.
    - name: Repeat the gate at which an earlier run stopped
      when: switch_gate is exists and not ansible_check_mode
      block:
        - ansible.builtin.import_tasks: verify.yml
        - ansible.builtin.import_tasks: verdict.yml
        - ansible.builtin.import_tasks: workstation.yml
          vars:
            switch_title: Remove the earlier run's snapshot
            switch_argv: [rm, "{{ switch_gate }}"]

    - name: Find the leader
      ansible.builtin.import_tasks: snapshot.yml

    - name: Show the tasks that a restart of their agent ends
      ansible.builtin.debug: {var: switch_snapshot.tasks_without_checkpoint}
      when: switch_snapshot.tasks_without_checkpoint | length > 0

    - ansible.builtin.import_tasks: inventory.yml

    - name: Order the masters
      ansible.builtin.add_host: {name: "{{ item }}", groups: mesos_pending_masters}
      loop: >-
        {%- set ranks = {} -%}
        {%- for name in ansible_play_hosts if 'master' in hostvars[name].switch_pending -%}
          {%- set master = switch_snapshot.masters[switch_addresses[name]] -%}
          {%- set _ = ranks.update({name: 2 if master.leader else 1 if master.ready else 0}) -%}
        {%- endfor -%}
        {{ ranks | dictsort(by='value') | map('first') | list }}
      changed_when: false

    - name: Divide the agents into batches
      ansible.builtin.set_fact:
        switch_batches: "{{ switch_batching }}"

    - name: Show the batches
      ansible.builtin.debug:
        msg: "{{ switch_batches | map('join', ' ') | list }}"

    - name: Order the agents
      ansible.builtin.add_host: {name: "{{ item }}", groups: mesos_pending_agents}
      loop: "{{ switch_batches | flatten }}"
      changed_when: false
