- name: Stop unless the gate has passed
  ansible.builtin.fail:
    msg: >-
      The gate {{ 'failed' if switch_verdict | int == 7 else 'is undecided' }}. The next run repeats it.
      To accept its findings and continue, delete {{ switch_gate }}
  when: switch_verdict | int != 0
