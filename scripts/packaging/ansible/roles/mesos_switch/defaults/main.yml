mesos_master_service: mesos-master
mesos_agent_service: mesos-slave
mesos_cli: mesos
mesos_cli_options: []
mesos_gate_wait: 10m
mesos_gate_pause: 0
mesos_gate_directory: "{{ inventory_dir }}"
mesos_stable_seconds: 10
mesos_register_seconds: 120
mesos_batches: [1, 10%]
mesos_rack_attribute: rack
mesos_ignore_plan_problems: false
mesos_ignore_linked_work_dir: false
mesos_ignore_volume_problems: false
mesos_canary: false
mesos_canary_options: []
