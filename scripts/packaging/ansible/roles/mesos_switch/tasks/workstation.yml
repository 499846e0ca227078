# Runs `switch_argv` on the workstation without a shell, and leaves the result in `switch_done`.

- name: "{{ switch_title }}"
  ansible.builtin.command:
    argv: "{{ switch_argv }}"
    chdir: "{{ '.' | realpath }}"
    expand_argument_vars: false
  delegate_to: localhost
  vars: {ansible_become: false}
  register: switch_done
  changed_when: false
  failed_when: switch_done.rc not in switch_accepted | default([0])
  until: switch_until | default(true) | bool
  retries: "{{ switch_retries | default(0) }}"
  delay: 5
